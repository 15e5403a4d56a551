/**
 * Starts and operates a gateway, by connecting its components to its port. `close` disconnects the runners in an
 * orderly way, and they keep their leases for another gateway or the next start. `crash` stops without notifying them.
 */
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { PAIR_PATH } from '@reelhost/daemon/gateway/pairing';
import { SENDER_PAIR_PATH } from '@reelhost/daemon/gateway/senders';
import { RetentionClock } from '@reelhost/daemon/host/retention-clock';
import { CLOSE_CODES } from '@reelhost/reelbolt-protocol';
import type { WebSocket } from 'ws';
import { privateAuthorityIn } from './auth/authority.js';
import { publicKeyOf } from './auth/credentials.js';
import { type Components, compose } from './compose.js';
import { answerFilesCall } from './files/files-api.js';
import { metricsText } from './fleet/metrics.js';
import { Front } from './http/front.js';
import { type HttpAnswer, json } from './http/http-answer.js';
import { internalRoute } from './http/internal-api.js';
import { PROOF_PATH } from './http/peers.js';
import { Rounds } from './jobs/rounds.js';
import type { GatewayOptions } from './options.js';
import { linkKey } from './page/login.js';
import { pageOf } from './page/page.js';
import { revoke } from './pairing/devices-api.js';
import { Pairing } from './pairing/pairing.js';
import { boundMemory } from './runners/backlog.js';
import { SocketChannel } from './runners/channel.js';
import { Connection, type Stranger, type Surroundings } from './runners/connection.js';
import { Conversation } from './runners/conversation.js';
import { Greeter } from './runners/greeting.js';
import { Silence } from './runners/silence.js';
import { senderRoute } from './senders/sender-api.js';

const OPEN_API = new URL('../openapi.json', import.meta.url);
/** A stopping gateway spreads its disconnects over this time, so that the runners do not all reconnect at once. */
const GOODBYES_WITHIN_MS = 5_000;
const AT_ONCE = 50;

/** Replaces a wildcard address such as `0.0.0.0`, which nobody can dial, with the first external IPv4 address. */
export function reachable(url: string, networks = networkInterfaces()): string {
  const own = Object.values(networks)
    .flatMap((addresses) => addresses ?? [])
    .find(({ internal, family }) => !internal && family === 'IPv4');
  return url.replace(/\/\/(?:0\.0\.0\.0|\[::\])/, `//${own?.address ?? '127.0.0.1'}`);
}

/** The key under which a socket keeps its connection, so that all sockets can share one `close` handler. */
const CONNECTION = Symbol('connection');

type OwnedSocket = WebSocket & { [CONNECTION]?: Connection };

function onEnd(this: OwnedSocket): void {
  this[CONNECTION]?.socketEnded();
}

/** One gateway. Use {@link startGateway}. */
export class Gateway {
  readonly #front: Front;
  readonly #connections = new Set<Connection>();
  readonly #silence: Silence;
  readonly #around: Surroundings;
  readonly #rounds: Rounds;
  #nextConnection = 1;
  #isClosed = false;

  private constructor(
    private readonly parts: Components,
    private readonly options: GatewayOptions,
  ) {
    const { clock, log, limits } = parts;
    const host = options.host ?? '127.0.0.1';
    const names = ['127.0.0.1', 'localhost', '::1', host, ...(options.publicHosts ?? [])];
    const publicHosts = new Set(names.map((name) => name.toLowerCase()));
    const { beforeWelcome = async () => undefined } = options;
    const pairing = new Pairing(parts, { publicHosts, files: options.files });
    const greeter = new Greeter(parts, { publicHosts, pool: parts.pool }, beforeWelcome);
    const conversation = new Conversation(parts);
    const listeners: Surroundings['listeners'] = {
      greet: (connection, hello, text) => greeter.greet(connection, hello, text),
      welcomed: (connection) => this.#silence.watch(connection),
      hear: (connection, text) => conversation.hear(connection, text),
      closed: (connection, code) => this.#left(connection, code),
      gone: (connection) => this.#connections.delete(connection),
    };
    this.#around = { listeners, clock, limits, log };
    this.#silence = new Silence(this.#connections, clock);
    const page = options.pageToken === undefined ? undefined : pageOf(parts, options.pageToken);
    this.#front = new Front({
      host,
      port: options.port ?? 0,
      ownerFolder: options.ownerFolder,
      tls: options.tls,
      internalToken: options.internalToken,
      maxStrangersPerAddress: limits.maxStrangersPerAddress,
      maxNewcomersPerAddress: limits.maxNewcomersPerAddress,
      addressOf: parts.addressOf,
      now: () => clock.now(),
      log,
      connected: (socket, stranger) => this.#connected(socket, stranger),
      internal: async (request, path) =>
        options.files !== undefined && /^\/files(?:\/|$)/.test(path)
          ? await answerFilesCall(options.files, { ...request, path })
          : await internalRoute(parts, request, path),
      senders: {
        identify: (token) => parts.senders.identify(token),
        confirm: (sender) => parts.senders.confirm(sender),
        answer: (sender, request, path) => senderRoute({ parts, files: options.files, sender, request, path }),
      },
      files: options.files?.handle ?? (() => false),
      open: {
        [PAIR_PATH]: (request, response) => pairing.answer(request, response),
        [SENDER_PAIR_PATH]: (request, response) => pairing.answerSender(request, response),
        [PROOF_PATH]: (request, response) => parts.peers.answer(request, response),
        '/metrics': async () => ({
          status: 200,
          text: await metricsText(parts, options.files),
          contentType: 'text/plain; version=0.0.4; charset=utf-8',
        }),
        '/openapi.json': async () => ({ status: 200, text: readFileSync(OPEN_API, 'utf8') }),
        '/healthz': async () => this.#health(),
      },
      mounts: { ...(page === undefined ? {} : { '': page, page }), ...options.mounts },
    });
    this.#rounds = new Rounds(
      parts,
      () => options.address ?? reachable(this.#front.url('http')),
      () => greeter.tidy(),
      options.ownerFolder === undefined ? undefined : new RetentionClock(join(options.ownerFolder, 'history.clock')),
    );
  }

  /** Opens the store and listens. @throws if the database, the port or the TLS files cannot be used */
  static async start(options: GatewayOptions): Promise<Gateway> {
    const parts = await compose(options, () => gateway.publicUrl);
    const gateway: Gateway = new Gateway(parts, options);
    try {
      await gateway.#front.listen();
      boundMemory(gateway.#connections, parts);
      await gateway.#rounds.start();
    } catch (cause) {
      await gateway.crash();
      throw cause;
    }
    return gateway;
  }

  /** The URL for runners. */
  get connectUrl(): string {
    return `${this.#front.url('ws')}/v1/connect`;
  }

  /** The base URL for HTTP requests. */
  get url(): string {
    return this.#front.url('http');
  }

  /** The URL for other computers. */
  get publicUrl(): string {
    if (this.options.publicUrl !== undefined) return new URL(this.options.publicUrl).origin;
    const url = new URL(this.url);
    const isEverywhere = ['0.0.0.0', '[::]'].includes(url.hostname);
    const name = this.options.publicHosts?.[0] ?? (isEverywhere ? '127.0.0.1' : url.hostname);
    url.hostname = /^[^[].*:/.test(name) ? `[${name}]` : name;
    return url.origin;
  }

  /** Returns a link that opens the dashboard and logs in. It works once, within ten minutes. */
  async pageLink(): Promise<string> {
    return `${this.publicUrl}/#${await linkKey(this.parts)}`;
  }

  /**
   * Serves new connections with another certificate. If its chain ends with a private CA's root certificate, new
   * invitations carry that CA's fingerprint.
   * @throws if the certificate is unusable
   */
  useCertificate(pair: NonNullable<GatewayOptions['tls']>): void {
    const fingerprint = privateAuthorityIn(pair.cert) ?? '';
    this.#front.useCertificate(pair);
    Object.assign(this.parts, { fingerprint });
  }

  /** Pairs a device. @throws {Error} if the key is invalid */
  async addDevice(deviceId: string, orgId: string, publicKey: string): Promise<void> {
    await this.parts.store.links.putDevice(
      { deviceId, orgId, publicKey: publicKeyOf(publicKey) },
      this.parts.clock.now(),
    );
  }

  /**
   * Revokes a device: ends its jobs' leases, sends `cancel` and `bye`, and closes its connection with 4401. Other
   * gateways do the same within seconds. Returns false if the device is unknown.
   */
  async revokeDevice(deviceId: string): Promise<boolean> {
    return await revoke(this.parts, deviceId);
  }

  /** Disables an organisation or enables it again. The devices of a disabled one are closed with 4403 and refused. */
  async setOrgDisabled(orgId: string, isDisabled: boolean): Promise<void> {
    await this.parts.store.links.setDisabled(orgId, isDisabled ? this.parts.clock.now() : null);
    if (!isDisabled) return;
    for (const connection of this.parts.runners.all) {
      if (connection.welcomed?.identity.orgId !== orgId) continue;
      connection.close(CLOSE_CODES.forbidden, 'organisation disabled', 'organisation disabled');
    }
  }

  /** Takes a job from its runner, as if the lease had ended. */
  async endLease(jobId: string): Promise<void> {
    const { store, clock, jobsInHand } = this.parts;
    jobsInHand.left(await store.jobs.expire(jobId, clock.now(), true));
  }

  /** Asks one runner, or all that are connected here, to accept no new work. */
  drain(reason: string, to: { runnerId?: string | undefined; deadlineSec?: number | undefined } = {}): void {
    const { runnerId, deadlineSec } = to;
    for (const connection of this.parts.runners.all) {
      if (runnerId !== undefined && connection.welcomed?.identity.runnerId !== runnerId) continue;
      connection.isDraining = true;
      connection.send({ type: 'drain', payload: { reason, ...(deadlineSec === undefined ? {} : { deadlineSec }) } });
    }
  }

  /** Disconnects the runners in small groups, then stops. Their jobs continue when they reconnect to any replica. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#front.refuseRunners();
    const leaving = [...this.#connections];
    const pauseMs = (GOODBYES_WITHIN_MS * AT_ONCE) / Math.max(leaving.length, 1);
    while (leaving.length > 0) {
      for (const connection of leaving.splice(0, AT_ONCE)) {
        connection.close(CLOSE_CODES.goingAway, 'gateway going away', 'gateway going away');
      }
      if (leaving.length > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    // Wait up to two seconds for the runners to answer the close frame, which closes their sockets.
    for (let waits = 0; this.#connections.size > 0 && waits < 100; waits += 1) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    await this.crash();
  }

  /** Stops at once like a killed process: cuts all sockets and sends nothing. */
  async crash(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const { clock, ops, watch, store } = this.parts;
    clock.stop();
    ops.stop();
    watch.stop();
    for (const connection of this.#connections) connection.cut();
    await this.#front.close();
    await store.database.close();
  }

  #connected(socket: OwnedSocket, stranger: Stranger): void {
    const channel = this.options.channel?.(socket, stranger.host) ?? new SocketChannel(socket);
    const id = `connection-${this.#nextConnection}`;
    this.#nextConnection += 1;
    const connection = new Connection(id, channel, stranger, this.#around);
    this.#connections.add(connection);
    socket[CONNECTION] = connection;
    socket.on('close', onEnd);
    this.#silence.watch(connection);
  }

  #left(connection: Connection, code: number): void {
    const { runners, store, clock, log, availability } = this.parts;
    const { welcomed, id } = connection;
    log('info', 'runner.gone', { connection: id, code, runnerId: welcomed?.identity.runnerId });
    if (welcomed === undefined) return;
    const { identity, link } = welcomed;
    runners.remove(identity.key, connection);
    // Store the disconnect, and retry after an outage, because nothing else records it if the runner never returns.
    availability.inBackground('closed', () => store.links.closed(identity.key, link, clock.now()));
  }

  #health(): HttpAnswer {
    const isReady = !this.parts.availability.isAway && !this.#isClosed;
    return json(isReady ? 200 : 503, { ready: isReady, database: this.parts.availability.isAway ? 'away' : 'here' });
  }
}

/** Starts a gateway and resolves when it listens. @throws if the database, the port or the TLS files cannot be used */
export async function startGateway(options: GatewayOptions): Promise<Gateway> {
  return await Gateway.start(options);
}
