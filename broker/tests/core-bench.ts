/**
 * The core on a bench: no process, no socket, a journal in memory. The clock stands still until a test moves it. The
 * bench collects the messages of each connection. {@link CoreBench.crash} starts a new core from the journal.
 */
import { type HostPolicy, parseRequest, readEnvelopeText } from '@reelhost/protocol';
import {
  DEFAULT_SETTINGS,
  type Effect,
  Engine,
  type Input,
  readingContexts,
  type Settings,
} from '../src/core/index.js';
import { Journal } from '../src/journal/journal.js';

export interface Sent {
  readonly type: string;
  readonly request_id?: string;
  readonly [field: string]: unknown;
}

export class CoreBench {
  #engine: Engine;
  readonly #journal = new Journal(':memory:', 'normal');
  paused = false;
  pauses = [];
  /** Raise it, and every process id means another process. */
  boots = 0;
  /** The pids of the host's living processes. */
  readonly alive = new Set<number>();
  /** The host's pid of each process in another PID namespace, by `NAMESPACE/PID`. */
  readonly nested = new Map<string, number>();
  /** Instance ids whose programs still run. */
  readonly programs = new Set<string>();
  /** Ids of the session directories that were made. */
  readonly directories = new Set<string>();
  /** Ids of the sessions that have pinned sources. */
  readonly pinned = new Set<string>();
  /** The copies that the core has asked for. Call one to end it, with the code of an error or null. */
  readonly unpins: ((errorCode: string | null) => void)[] = [];
  /** Whether directories cannot be made at present. */
  noDirectories = false;
  /** Ids that a process of the owner has claimed. */
  readonly claims = new Set<string>();
  /** Each copy of an order, as its source and its job. */
  readonly copiedOrders: (readonly [string, string])[] = [];
  /** Ids of the jobs whose executor has marked that it is ending their program. */
  readonly ending = new Set<string>();
  readonly closedOrders: string[] = [];
  /** The queries of `nvidia-smi` that the core has asked for. {@link readGpus} answers one. */
  readonly gpuQueries: unknown[] = [];
  /** The stored peak of each job's GPU memory, in bytes. */
  readonly gpuPeaks = new Map<string, number>();
  /** What each connection was sent, in order. */
  readonly sent = new Map<number, Sent[]>();
  /** The reply to the `hello` of each connection. */
  readonly greetings = new Map<number, Sent>();
  readonly events: { readonly event: string; readonly [field: string]: unknown }[] = [];
  readonly #settings: Settings;
  #wall = 1_767_225_600_000;
  #mono = 1000;
  #ids = 0;
  #generation = 1;
  #nextConnection = 1;
  #nextRequest = 1;

  constructor(
    settings: Partial<Settings> = {},
    public policy: HostPolicy = {},
  ) {
    this.#settings = { ...DEFAULT_SETTINGS, ...settings };
    this.#engine = this.#newEngine();
  }

  get journal(): Journal {
    return this.#journal;
  }

  /** The broker gets a signal to stop. */
  drain(): void {
    this.#take({ kind: 'drain' });
    this.turn();
  }

  /** The broker stops on a signal and starts again. */
  restart(): void {
    this.drain();
    this.crash();
  }

  get wall(): number {
    return this.#wall;
  }

  /** A connection that has said hello. */
  connect({ isForeign = false, uid, ...hello }: Record<string, unknown>): number {
    const id = this.#nextConnection++;
    this.sent.set(id, []);
    this.#take({ kind: 'connected', from: id, isForeign: isForeign === true, uid: uid as number | undefined });
    this.greetings.set(id, this.request(id, 'hello', { runtime_id: `peer-${id}`, ...hello }));
    return id;
  }

  client(fields: Record<string, unknown> = {}): number {
    return this.connect({ mode: 'client', max_concurrency: 0, extensions: ['reelhost.1'], ...fields });
  }

  worker(
    tasks: readonly string[],
    fields: Record<string, unknown> = {},
    declarations?: Record<string, unknown>,
  ): number {
    const id = this.connect({ mode: 'worker', max_concurrency: 1, extensions: ['reelhost.1'], ...fields });
    this.request(id, 'register_tasks', { tasks, ...(declarations === undefined ? {} : { declarations }) });
    return id;
  }

  /** A plain Tay worker. */
  plainWorker(tasks: readonly string[], fields: Record<string, unknown> = {}): number {
    return this.worker(tasks, { extensions: [], ...fields });
  }

  /** Sends a request, runs the turn, and answers the reply with its id, if there is one already. */
  request(connection: number, type: string, fields: Record<string, unknown> = {}): Sent {
    const requestId = `t${this.#nextRequest++}`;
    this.send(connection, type, fields, requestId);
    this.turn();
    const inbox = this.sent.get(connection) ?? [];
    const at = inbox.findIndex((message) => message.request_id === requestId);
    return at < 0 ? { type: 'none' } : (inbox.splice(at, 1)[0] as Sent);
  }

  send(connection: number, type: string, fields: Record<string, unknown>, requestId = `t${this.#nextRequest++}`): void {
    const peer = this.#engine.view.peers.get(connection);
    if (peer === undefined) throw new Error(`connection ${connection} is closed`);
    const contexts = readingContexts(this.#settings);
    const context = peer.extension ? contexts.extended : contexts.plain;
    const text = JSON.stringify({ version: 1, type, request_id: requestId, ...fields });
    const envelope = readEnvelopeText(text, context.json);
    if (!envelope.ok) throw new Error(`bad frame ${text}`);
    const parsed = parseRequest(envelope.envelope, context);
    if (!parsed.ok) throw new Error(`${type} was refused: ${parsed.refusal.message}`);
    const { request } = parsed;
    let bodyBytes = 0;
    if (request.type === 'succeeded') bodyBytes = Buffer.byteLength(request.result.text);
    else if (request.type === 'enqueue') bodyBytes = Buffer.byteLength(request.args.text);
    this.#take({ kind: 'request', from: connection, request, bodyBytes });
  }

  /** Takes the next message of a type out of a connection's inbox. */
  take(connection: number, type: string): Sent {
    const inbox = this.sent.get(connection) ?? [];
    const at = inbox.findIndex((message) => message.type === type);
    if (at < 0) throw new Error(`no ${type} for ${connection}: ${JSON.stringify(inbox)}`);
    return inbox.splice(at, 1)[0] as Sent;
  }

  has(connection: number, type: string): boolean {
    return (this.sent.get(connection) ?? []).some((message) => message.type === type);
  }

  /** The ids of the next execute. */
  execute(connection: number): { readonly reservation_id: string; readonly execution_id: string } {
    const message = this.take(connection, 'execute');
    return { reservation_id: message['reservation_id'] as string, execution_id: message['execution_id'] as string };
  }

  enqueue(
    client: number,
    task: string,
    options: Record<string, unknown> = {},
    more: Record<string, unknown> = {},
  ): string {
    const answer = this.request(client, 'enqueue', { task, args: {}, options, ...more });
    if (answer.type !== 'enqueued') throw new Error(JSON.stringify(answer));
    return answer['job_id'] as string;
  }

  status(client: number, jobId: string): Record<string, unknown> {
    return this.request(client, 'status', { job_id: jobId })['job'] as Record<string, unknown>;
  }

  /** The connection sends bytes that are no message, and ends. */
  garble(connection: number): void {
    this.#take({ kind: 'fault', from: connection, code: 'malformed_json', message: 'the payload is not JSON' });
    this.disconnect(connection);
  }

  disconnect(connection: number): void {
    this.#take({ kind: 'closed', from: connection });
    this.turn();
  }

  /** Lets time pass, waking the core whenever it wants to be woken. `wallMs` moves the wall clock by another amount. */
  pass(ms: number, wallMs = ms): void {
    const end = this.#mono + ms;
    this.#wall += wallMs - ms;
    for (;;) {
      const step = Math.min(end - this.#mono, this.wakeIn ?? Number.POSITIVE_INFINITY);
      this.#mono += step;
      this.#wall += step;
      this.#take({ kind: 'time' });
      this.turn();
      if (this.#mono >= end) return;
    }
  }

  /** Milliseconds until the core wants to be woken, or null when it waits for nothing. */
  get wakeIn(): number | null {
    return this.#engine.wakeIn(this.#now);
  }

  /** `inspect` `stats`, asked by a connection of its own. */
  get stats(): Record<string, unknown> {
    const client = this.client();
    const { data } = this.request(client, 'inspect', { what: 'stats' });
    this.disconnect(client);
    return data as Record<string, unknown>;
  }

  readGpus(reading: Extract<Input, { kind: 'gpusRead' }>['reading']): void {
    this.#take({ kind: 'gpusRead', reading });
    this.turn();
  }

  /** Ends the turn: records become durable, effects are carried out. */
  turn(): void {
    const { records, effects } = this.#engine.endTurn();
    this.#journal.commit(records);
    this.#engine.committed();
    const removed: string[] = [];
    const receipts = effects.filter((effect) => effect.kind === 'requestReceipt');
    for (const effect of effects) {
      if (effect.kind === 'removeSessionDirectory') removed.push(effect.sessionId);
      else if (effect.kind !== 'requestReceipt') this.#perform(effect);
    }
    for (const sessionId of removed) this.#take({ kind: 'directoryRemoved', sessionId });
    for (const { to, bytes } of receipts) this.#take({ kind: 'taken', from: to, bytes });
    if (removed.length + receipts.length > 0) this.turn();
  }

  /** The broker dies at once and starts again from what was durable; time passes meanwhile. */
  crash(downMs = 10, wallMs = downMs): void {
    this.#wall += wallMs;
    this.#mono += downMs;
    this.gpuQueries.length = 0;
    this.#generation++;
    this.sent.clear();
    this.#engine = this.#newEngine();
    this.#engine.restore(this.#journal.load());
    this.turn();
  }

  /** The broker dies, and a command borrows its journal. */
  borrow(): void {
    this.#generation++;
    this.sent.clear();
    this.#engine = this.#newEngine();
    this.#engine.restore(this.#journal.load(), true);
    this.turn();
  }

  #perform(effect: Effect): void {
    if (effect.kind === 'send') this.#deliver(effect.to, effect.text);
    else if (effect.kind === 'execute') {
      this.#deliver(effect.to, effect.head + (effect.job.args ?? this.#journal.readArgs(effect.job)) + effect.tail);
    } else if (effect.kind === 'log') this.events.push({ event: effect.event, ...effect.fields });
    else if (effect.kind === 'closeOrder') this.closedOrders.push(effect.jobId);
    else if (effect.kind === 'readGpus') this.gpuQueries.push(effect.query);
    else if (effect.kind === 'noteGpuPeak') this.gpuPeaks.set(effect.jobId, effect.peak.bytes);
    else if (effect.kind === 'unpinSession') {
      this.unpins.push((errorCode) => {
        if (errorCode === null) this.pinned.delete(effect.sessionId);
        this.#take({ ...effect, kind: 'sessionUnpinned', errorCode });
        this.turn();
      });
    }
  }

  #deliver(to: number, text: string): void {
    this.sent.get(to)?.push(JSON.parse(text) as Sent);
  }

  get #now(): { readonly wall: number; readonly mono: number } {
    return { wall: this.#wall, mono: this.#mono };
  }

  #take(input: Input): void {
    this.#engine.take(input, this.#now);
  }

  #newEngine(): Engine {
    const world = {
      facts: () => ({ durability: 'full', bytes: 0, wal_bytes: 0, finished: {}, set_aside: null, lost: null }) as const,
      processes: {
        find: (claimed: number, namespace: string | null) => {
          const pid = namespace === null ? claimed : this.nested.get(`${namespace}/${claimed}`);
          return this.alive.has(pid) ? { pid, mark: `boot-${this.boots}` } : null;
        },
        isRunning: ({ pid, mark }) => this.alive.has(pid) && mark === `boot-${this.boots}`,
        isExiting: ({ pid }) => !this.alive.has(pid),
        hasLeftPrograms: (_, instanceId) => this.programs.has(instanceId),
      },
      hostClockMs: 0,
      umask: 0o022,
      isPaused: () => this.paused,
      pauses: () => this.pauses,
      takeClaim: (id: string) => this.claims.delete(id),
      copyOrder: (orderId: string, jobId: string) => void this.copiedOrders.push([orderId, jobId]),
      endingMarkerOf: (id: string) => `/${id}/ending`,
      hasEndingMarker: (id: string) => this.ending.has(id),
      policy: this.policy,
      reloadPolicy: () => this.policy,
      hasPins: (sessionId: string) => this.pinned.has(sessionId),
      makeDirectory: (sessionId: string) => {
        if (this.noDirectories) throw new Error('no directory can be made');
        this.directories.add(sessionId);
      },
    };
    const entropy = {
      jobId: () => (++this.#ids).toString(16).padStart(32, '0'),
      token: () => `token-${++this.#ids}`,
      upTo: () => 0,
    };
    const identity = { version: '0.0.0', instance: 'i0', generation: this.#generation, sessionsDir: '/sessions' };
    const nextSeq = this.#journal.nextSeq();
    return new Engine(this.#settings, identity, this.#journal, world, entropy, nextSeq, this.#now);
  }
}
