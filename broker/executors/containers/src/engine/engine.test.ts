import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import fc from 'fast-check';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { enforcementProblem } from '../core/enforcement.js';
import { OutputEnds } from '../output-ends.js';
import { Engine, EngineAway } from './engine.js';
import { type Answer, type FakeEngine, framed, json, openFakeEngine, SILENCE } from './fake-engine.test-kit.js';
import { engineSockets, findEngine } from './find.js';
import { outputs } from './output.js';

const never = new AbortController().signal;
const opened: FakeEngine[] = [];
async function fake(...answers: Parameters<typeof openFakeEngine>): Promise<FakeEngine> {
  const engine = await openFakeEngine(...answers);
  opened.push(engine);
  return engine;
}
afterEach(async () => {
  for (const engine of opened.splice(0)) await engine.close();
});

describe('a call to an engine', () => {
  /** Answers the first requests with these, and then as usual. */
  const first = (...faults: Answer[]): Answer => {
    return (request, response) => (faults.shift() ?? json(200, { Id: 'i1' }))(request, response);
  };
  const cut: Answer = (request) => request.socket.destroy();

  it.each<[string, Answer]>([
    ['a cut connection', first(cut, cut)],
    ['the answers of a proxy whose engine is away', first(json(502, {}), json(503, {}))],
    ['no answer', first(SILENCE)],
    [
      'half an answer',
      first((request, response) => response.writeHead(200).write('{"Id"', () => request.socket.destroy())),
    ],
    ['something else than HTTP', first((request) => request.socket.end('SSH-2.0-OpenSSH_9.2\r\n'))],
  ])('is repeated after %s', async (_name, answer) => {
    const { path } = await fake({ 'GET /images/x/json': answer });
    const engine = new Engine(path);
    const inspected = engine.call((abortSignal) => engine.docker.getImage('x').inspect({ abortSignal } as object), {
      callMs: 200,
    });
    expect(await inspected).toEqual({ Id: 'i1' });
  });

  it('throws an error response without retrying', async () => {
    const { path, requests } = await fake({ 'GET /info': json(500, { message: 'broken' }) });
    const engine = new Engine(path);
    await expect(engine.call(() => engine.docker.info())).rejects.toMatchObject({ statusCode: 500 });
    expect(requests).toHaveLength(1);
  });

  it('drops the connection of an endless response', async () => {
    let onCut: () => void = () => undefined;
    const cut = new Promise<void>((resolve) => {
      onCut = resolve;
    });
    const endless: Answer = (_request, response) => {
      const more = (): boolean => response.write(Buffer.alloc(1 << 20, ' ')) && more();
      response.on('drain', more).on('close', onCut);
      more();
    };
    const { path } = await fake({ 'GET /info': endless });
    const engine = new Engine(path);
    const stop = new AbortController();
    // A busy machine may need longer than a call's usual limit to move that many bytes.
    const limits = { signal: stop.signal, callMs: 600_000 };
    const called = engine.once(() => engine.docker.info(), limits).catch(({ code }) => code);
    await cut;
    stop.abort();
    expect(await called).toBe('cancelled');
  });

  it('is aborted with its op, whatever the engine does', async () => {
    const { path } = await fake({ 'GET /info': SILENCE });
    const engine = new Engine(path);
    const signal = AbortSignal.timeout(50);
    await expect(engine.call(() => engine.docker.info(), { signal })).rejects.toMatchObject({ code: 'cancelled' });
    await expect(engine.once(() => engine.docker.info(), { callMs: 50 })).rejects.toBeInstanceOf(EngineAway);
  });
});

describe('an engine', () => {
  it('is searched for at the configured socket, or else at the usual paths, rootless ones first', () => {
    expect(engineSockets('unix:///a.sock', { DOCKER_HOST: 'unix:///b.sock' })).toEqual(['/a.sock']);
    expect(engineSockets(undefined, { DOCKER_HOST: 'unix:///b.sock' })).toEqual(['/b.sock']);
    const usual = engineSockets(undefined, { XDG_RUNTIME_DIR: '/run/user/7' });
    expect(usual[0]).toBe('/run/user/7/docker.sock');
    expect(usual.indexOf('/run/user/7/podman/podman.sock')).toBeLessThan(usual.indexOf('/var/run/docker.sock'));
  });

  it('is chosen if it is new enough, even if other sockets are missing', async () => {
    const { path } = await fake();
    expect(await findEngine(['/nowhere.sock', path], never)).toMatchObject({ container: 'docker', cores: 2 });
  });

  it.each<[string, Readonly<Record<string, Answer>>, RegExp]>([
    ['is too old', { 'GET /version': json(200, { Version: '20.10.24' }) }, /20\.10\.24 is too old/],
    ['fails', { 'GET /info': json(500, { message: 'broken' }) }, /does not answer: .*broken/],
    ['answers nonsense', { 'GET /version': json(200, 'hello') }, /does not say its version/],
  ])('that %s is refused with the reason', async (_name, answers, reason) => {
    const { path } = await fake(answers);
    expect(await findEngine([path], never)).toMatch(reason);
  });

  it.each([
    ['/run/podman/podman.sock', /^Podman .*: systemctl --user enable --now podman\.socket$/],
    ['/var/run/docker.sock', /^this user may not use the container engine at \/var\/run\/docker\.sock$/],
  ])('at %s that denies access is reported with its own advice', async (socket, advice) => {
    // A test must not dial the machine's own engines.
    const call = vi.spyOn(Engine.prototype, 'once').mockRejectedValue(new EngineAway(`connect EACCES ${socket}`));
    onTestFinished(() => call.mockRestore());
    expect(await findEngine([socket], never)).toMatch(advice);
  });

  it("is also looked for in Docker's current context", async () => {
    const DOCKER_CONFIG = dirname((await fake()).path);
    const folder = `${DOCKER_CONFIG}/contexts/meta/f24fd3749c1368328e2b149bec149cb6795619f244c5b584e844961215dadd16`;
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${folder}/meta.json`, '{"Name":"colima","Endpoints":{"docker":{"Host":"unix:///c.sock"}}}');
    const usual = engineSockets(undefined, { DOCKER_CONFIG });
    expect(engineSockets(undefined, { DOCKER_CONFIG, DOCKER_CONTEXT: 'colima' })).toEqual(['/c.sock']);
    for (const [config, more] of [
      ['{"currentContext":"colima"}', ['/c.sock']],
      ['{}', []],
      ['{', []],
    ]) {
      writeFileSync(`${DOCKER_CONFIG}/config.json`, config);
      expect(engineSockets(undefined, { DOCKER_CONFIG })).toEqual([...usual, ...more]);
    }
  });

  it.each([
    [{ CpuCfsQuota: false }, /controller cpu; .*Delegate=cpu/],
    [{ CgroupVersion: '1' }, /cgroup v2/],
    [{ SecurityOptions: ['name=seccomp,profile=unconfined'] }, /seccomp is off/],
    [{ CPUSet: false }, /^fine$/],
  ])('that is rootless and reports %j is validated against the limits in use', async (info, verdict) => {
    const { path } = await fake({
      'GET /info': json(200, { SecurityOptions: ['name=seccomp', 'name=rootless'], ...info }),
    });
    const found = { ...(await findEngine([path], never)), containerMode: 'rootless' };
    expect(enforcementProblem(found, 'CpuCfsQuota') ?? 'fine').toMatch(verdict);
  });

  it('behind TCP is refused', async () => {
    expect(await findEngine(engineSockets('tcp://127.0.0.1:2375'), never)).toMatch(/only engines behind a Unix socket/);
  });
});

describe('the output of a container', () => {
  const read = async (pieces: readonly Buffer[]): Promise<string[]> => {
    const found: string[] = [];
    for await (const { from, bytes } of outputs(Readable.from(pieces))) found.push(`${from} ${bytes}`);
    return found;
  };
  const both = Buffer.concat([framed(1, 'ab'), framed(2, ''), framed(2, 'c')]);

  it('is separated into stdout and stderr, however the stream is split', async () => {
    expect(await read([both])).toEqual(['stdout ab', 'stderr c']);
    const bytes = [...both].map((byte) => Buffer.from([byte]));
    expect(await read(bytes)).toEqual(['stdout a', 'stdout b', 'stderr c']);
  });

  it('is kept whole if it fits, and else cut to its size in JSON', () => {
    const size = (text) => Buffer.byteLength(JSON.stringify(text));
    const property = fc.property(fc.array(fc.uint8Array()), fc.integer({ min: 40, max: 200 }), (chunks, limit) => {
      const ends = new OutputEnds(limit);
      for (const chunk of chunks) ends.feed(chunk);
      const whole = Buffer.concat(chunks).toString();
      const { text, truncated } = ends.within(limit);
      expect(size(text)).toBeLessThanOrEqual(limit);
      expect([truncated, text !== whole]).toEqual([size(whole) > limit, size(whole) > limit]);
    });
    fc.assert(property, { seed: 1, numRuns: 300 });
  });

  it('in an unknown format is an error, and an announced length costs nothing', async () => {
    await expect(read([framed(9, 'x')])).rejects.toThrow(/unknown format/);
    expect(await read([framed(1, 'x', 0xffffffff)])).toEqual(['stdout x']);
  });
});
