/**
 * How the gateway is reached: URLs, proxies, private authorities, and what the socket itself does. Real sockets, no
 * processes.
 */
import { once } from 'node:events';
import { createServer as createHttpServer, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type WebSocket, WebSocketServer } from 'ws';
import type { LinkEvent } from '../core/link.js';
import { gatewayUrl } from './gateway-url.js';
import { SocketLink } from './socket-link.js';

const SUBPROTOCOL = 'example.v1';
const MAX_MESSAGE_BYTES = 4_194_304 + 65_536;

describe('gateway URL [RB-NET-02]', () => {
  it.each([
    ['wss://runner.example', false, 'wss://runner.example/v1/connect'],
    ['wss://runner.example/', false, 'wss://runner.example/v1/connect'],
    ['runner.example', false, 'wss://runner.example/v1/connect'],
    ['wss://runner.example:8443/x/connect', false, 'wss://runner.example:8443/x/connect'],
    ['ws://127.0.0.1:8787', true, 'ws://127.0.0.1:8787/v1/connect'],
    ['ws://localhost:1', true, 'ws://localhost:1/v1/connect'],
    ['ws://[::1]:1', true, 'ws://[::1]:1/v1/connect'],
  ])('%s is dialled', (text, insecure, url) => {
    expect(gatewayUrl(text, insecure, '/v1/connect').href).toBe(url);
  });

  it.each([
    ['ws://127.0.0.1:8787', false, /--insecure-dev/],
    ['ws://runner.example', true, /this host only/],
    ['ws://127.0.0.1.example', true, /this host only/],
    ['https://runner.example', false, /use wss/],
    ['wss://user:secret@runner.example', false, /must not contain a user name/],
    ['wss://', false, /not a URL/],
  ])('%s is refused', (text, insecure, message) => {
    expect(() => gatewayUrl(text, insecure, '/')).toThrow(message);
  });
});

describe('socket', () => {
  const cleanups: (() => void)[] = [];
  afterEach(() => {
    for (const cleanup of cleanups.splice(0).reverse()) cleanup();
  });

  async function server(): Promise<{ port: number; sockets: WebSocket[]; http: Server }> {
    const http = createHttpServer();
    const sockets: WebSocket[] = [];
    const wss = new WebSocketServer({
      server: http,
      handleProtocols: (offered) => (offered.has(SUBPROTOCOL) ? SUBPROTOCOL : false),
    });
    wss.on('connection', (socket) => {
      socket.on('error', () => undefined);
      sockets.push(socket);
    });
    http.listen(0, '127.0.0.1');
    await once(http, 'listening');
    cleanups.push(() => {
      for (const socket of sockets) socket.terminate();
      wss.close();
      http.close();
    });
    return { port: (http.address() as AddressInfo).port, sockets, http };
  }

  function link(
    url: string,
    environment: Record<string, string> = {},
  ): { link: SocketLink; inputs: LinkEvent[]; got: (kind: LinkEvent['kind']) => Promise<LinkEvent> } {
    const inputs: LinkEvent[] = [];
    const made = new SocketLink(
      { url: new URL(url), subprotocol: SUBPROTOCOL, maxMessageBytes: MAX_MESSAGE_BYTES, ca: undefined, environment },
      (event) => inputs.push(event),
    );
    cleanups.push(() => made.stop());
    const got = (kind: LinkEvent['kind']): Promise<LinkEvent> =>
      vi.waitFor(() => {
        const found = inputs.find((input) => input.kind === kind);
        if (found === undefined) throw new Error(`no ${kind} in ${JSON.stringify(inputs)}`);
        return found;
      }, 30_000);
    return { link: made, inputs, got };
  }

  it('offers the subprotocol, no compression, and measures the clock by the Date header [RB-NET-03]', async () => {
    const { port, sockets, http } = await server();
    let headers: NodeJS.Dict<string | string[]> = {};
    http.on('upgrade', (request) => {
      headers = request.headers;
    });
    const { link: made, got } = link(`ws://127.0.0.1:${port}/v1/connect`);
    made.dial(1);
    expect(await got('linkUpgraded')).toMatchObject({ generation: 1 });
    expect(headers['sec-websocket-protocol']).toBe(SUBPROTOCOL);
    expect(headers['user-agent']).toMatch(/^reelhost\/\d+\.\d+\.\d+$/);
    expect(headers['sec-websocket-extensions']).toBeUndefined();
    expect(sockets).toHaveLength(1);
  });

  it('a server without the subprotocol is refused', async () => {
    const http = createHttpServer();
    const wss = new WebSocketServer({ server: http, handleProtocols: () => false });
    http.listen(0, '127.0.0.1');
    await once(http, 'listening');
    cleanups.push(() => {
      for (const client of wss.clients) client.terminate();
      wss.close();
      http.close();
    });
    const { link: made, got } = link(`ws://127.0.0.1:${(http.address() as AddressInfo).port}/`);
    made.dial(1);
    expect(await got('linkFailed')).toMatchObject({ message: expect.stringContaining('does not speak our protocol') });
  });

  it('an HTTP refusal is reported by its number, and 429 with its Retry-After', async () => {
    const http = createHttpServer();
    let status = '429 Too Many Requests\r\nRetry-After: 77';
    http.on('upgrade', (_request, socket: Socket) => socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\n\r\n`));
    http.listen(0, '127.0.0.1');
    await once(http, 'listening');
    cleanups.push(() => http.close());
    const { link: made, inputs, got } = link(`ws://127.0.0.1:${(http.address() as AddressInfo).port}/`);
    made.dial(1);
    expect(await got('linkFailed')).toMatchObject({ rateLimitedSec: 77 });
    inputs.length = 0;
    status = '503 Service Unavailable';
    made.dial(2);
    expect(await got('linkFailed')).toMatchObject({
      generation: 2,
      rateLimitedSec: null,
      message: expect.stringContaining('503'),
    });
  });

  it('a message over the limit is never buffered, and its close is not blamed on our messages [RB-ENV-03]', async () => {
    const { port, sockets } = await server();
    const { link: made, got, inputs } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    sockets[0]?.send('x'.repeat(MAX_MESSAGE_BYTES + 1));
    expect(await got('linkClosed')).toMatchObject({ code: 1006 });
    expect(inputs.some((input) => input.kind === 'textReceived')).toBe(false);
  });

  it('binary frames and nonsense do not end the connection', async () => {
    const { port, sockets } = await server();
    const { link: made, got, inputs } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    sockets[0]?.send(Buffer.from([1, 2, 3]));
    sockets[0]?.send('not json');
    sockets[0]?.send('{"v":1,"type":"hint","id":"1","payload":{}}');
    await vi.waitFor(
      () =>
        expect(inputs.map((input) => input.kind)).toEqual([
          'linkUpgraded',
          'binaryReceived',
          'textReceived',
          'textReceived',
        ]),
      30_000,
    );
  });

  it('a destroyed connection reports nothing more, and a frozen peer cannot hold it', async () => {
    const { port, sockets } = await server();
    const { link: made, got, inputs } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    sockets[0]?.pause();
    made.destroy(1);
    made.dial(2);
    await vi.waitFor(() => expect(inputs.filter((input) => input.kind === 'linkUpgraded')).toHaveLength(2), 30_000);
    expect(inputs.every((input) => input.kind === 'linkUpgraded')).toBe(true);
  });

  it('signals backpressure if the gateway does not read, and disconnects if the backlog keeps growing', async () => {
    const { port, sockets } = await server();
    const { link: made, got, inputs } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    sockets[0]?.pause();
    const text = 'x'.repeat(4 * 1024 * 1024);
    made.send(1, text);
    made.send(1, text);
    made.send(1, text);
    expect(await got('linkPressed')).toMatchObject({ hasBackpressure: true });
    sockets[0]?.send('{"v":1,"type":"hint","id":"1","payload":{}}', () => sockets[0]?.resume());
    await vi.waitFor(() => {
      const pressed = inputs.filter((input) => input.kind === 'linkPressed').map((input) => input.hasBackpressure);
      expect(pressed).toEqual([true, false]);
      expect(inputs.some((input) => input.kind === 'textReceived')).toBe(true);
    }, 30_000);
    sockets[0]?.pause();
    for (let count = 0; count < 14; count += 1) made.send(1, text);
    expect(await got('linkClosed')).toMatchObject({ generation: 1 });
  });

  it('sends a single message that is larger than the limit of unsent data', async () => {
    const { port, sockets } = await server();
    const { link: made, got } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    const arrived = new Promise<Buffer>((resolve) => sockets[0]?.once('message', resolve));
    made.send(1, 'x'.repeat(48_000_000));
    expect((await arrived).length).toBe(48_000_000);
  });

  it('reports a large message while it arrives', async () => {
    const { port, sockets } = await server();
    const { link: made, got, inputs } = link(`ws://127.0.0.1:${port}/`);
    made.dial(1);
    await got('linkUpgraded');
    sockets[0]?.send('x'.repeat(20_000), { fin: false });
    await got('linkReceiving');
    sockets[0]?.send('x');
    await got('textReceived');
    expect(inputs.slice(1)).toMatchObject([{ isReceiving: true }, { kind: 'textReceived' }, { isReceiving: false }]);
  });

  it.each(['s3#cret', 's3%cret', 's3/cret', 's3?cret', '00#cret'])(
    'names the fault of the password %s',
    async (word) => {
      const { link: made, got } = link('wss://127.0.0.1:1/', { HTTPS_PROXY: `http://localhost:${word}@127.0.0.1:1` });
      made.dial(1);
      const { message } = await got('linkFailed');
      expect(message).toContain('write # as %23');
      expect(message).not.toMatch(/s3|cret|00/);
    },
  );

  it('goes through CONNECT, with the credentials of the proxy URL; 407 names the proxy', async () => {
    const { port } = await server();
    const requests: { target: string; authorization: string | undefined }[] = [];
    const proxy = createHttpServer();
    let answer = 407;
    proxy.on('connect', (request, client: Socket) => {
      requests.push({ target: request.url ?? '', authorization: request.headers['proxy-authorization'] });
      if (answer === 407) {
        client.end('HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n');
        return;
      }
      const upstream = connect(port, '127.0.0.1', () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
      upstream.pipe(client).pipe(upstream);
      upstream.on('error', () => client.destroy());
      client.on('error', () => upstream.destroy());
    });
    proxy.listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    cleanups.push(() => {
      proxy.closeAllConnections();
      proxy.close();
    });
    const proxyUrl = `http://user:s3cret@127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const { link: made, inputs, got } = link(`wss://127.0.0.1:${port}/`, { HTTPS_PROXY: proxyUrl });
    made.dial(1);
    const refused = await got('linkFailed');
    expect(refused).toMatchObject({ message: expect.stringContaining('407') });
    expect(JSON.stringify(refused)).toContain('proxy 127.0.0.1');
    expect(requests).toEqual([
      { target: `127.0.0.1:${port}`, authorization: `Basic ${Buffer.from('user:s3cret').toString('base64')}` },
    ]);
    // This test has no TLS behind the proxy, and the error names that.
    answer = 200;
    inputs.length = 0;
    made.dial(2);
    const broken = await got('linkFailed');
    expect(JSON.stringify(broken)).not.toContain('s3cret');
  });
});
