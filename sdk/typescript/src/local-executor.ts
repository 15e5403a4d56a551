/**
 * Implements an executor's side of the connection: it registers tasks, receives jobs and stops gracefully.
 *
 * The sequence for one job is `execute` → `started` → handler → `succeeded` or `failed`, resent until the broker
 * accepts it. The sequence for one connection is `hello` with all unfinished executions → stop those that the broker
 * does not want → send the kept reports → register tasks → ready. executor-runs.ts runs the handlers, and link.ts owns
 * the socket.
 */
import {
  type Envelope,
  EXTENSION,
  encode,
  type JsonObject,
  MAX_RESUME_ENTRIES,
  readPush,
  readWireError,
  sessionTaskKey,
  VALUE_LIMITS_EXTENSION,
} from '@reelhost/protocol';
import { TAY_VALUE_LIMITS } from '@reelhost/protocol/internal';
import { Deferred } from './deferred.js';
import { BrokerError, TEMPORARY_REFUSALS } from './errors.js';
import { stderrLog } from './event-log.js';
import type { EventListener, Executor, ExecutorOptions, ExecutorState } from './executor.js';
import { ExecutorRuns } from './executor-runs.js';
import { type ConnectionTerms, readHelloOk } from './hello-reply.js';
import { hostSettings, MAX_GRACE_MS } from './host-settings.js';
import { Link, type LinkOwner } from './link.js';
import { outcomeFetcher } from './outcome-fetcher.js';
import { processFields } from './own-process.js';
import { runWithProcess } from './process-end.js';
import { STOPPING_GRACE_MS } from './run.js';
import { sessionTask } from './session-task.js';
import { type TaskDefinition, type TaskHandler, taskDeclaration, taskDefinition } from './task-definition.js';

/** How many quick jobs the broker may send ahead, to wait in this executor for a free slot. */
const PREFETCH = 32;
/** How long running jobs may go on after `stop`, in milliseconds. */
export const DEFAULT_STOP_GRACE_MS = 10_000;
/** How long a handler may take to end after its abort signal, in milliseconds. */
export const DEFAULT_ABORT_GRACE_MS = 10_000;
/**
 * How long `stop` waits for the broker to accept the reports that are left after the grace period, in milliseconds. The
 * wait is shorter if that period was shorter, and longer if the executor stops in order to restart.
 */
const REPORT_GRACE_MS = 1_000;

/** How long the process may go on after `run` when a handler never ended, in milliseconds. */
const LEAVE_WITHIN_MS = 1_000;

/** EX_TEMPFAIL: asks the supervisor for a new process. */
const RESTART_EXIT_CODE = 75;

/** Counts the executors of this process. Each needs its own runtime id, or the broker would mix up their jobs. */
let executors = 0;

/** Makes an executor; nothing happens before `start`. @throws InvalidSocketPath */
export function createExecutor(options: ExecutorOptions): Executor {
  return new LocalExecutor(options);
}

/** The executor behind {@link createExecutor}. */
export class LocalExecutor implements Executor, LinkOwner {
  state: ExecutorState = 'idle';
  readonly #options: ExecutorOptions;
  readonly #ownRuntimeId: string;
  readonly #instanceSuffix: string;
  readonly #event: EventListener;
  readonly #abortGraceMs: number;
  readonly #runs: ExecutorRuns;
  /** The ids of the registration requests that the broker must answer before the executor is ready. */
  readonly #preparing = new Set<string>();
  readonly #link: Link;
  readonly #started = new Deferred<void>();
  readonly #finished = new Deferred<void>();
  #helloId = '';
  #lastRequest = 0;
  #isRestarting = false;
  #isGraceOver = false;
  /**
   * The task whose removal has left this executor without any. The removal is repeated after a reconnect, because the
   * broker may have missed it.
   */
  #lastRemoved: string | undefined;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    executors += 1;
    const { name = `worker-${process.pid}` } = hostSettings();
    this.#ownRuntimeId = executors === 1 ? name : `${name}-${executors}`;
    this.#instanceSuffix = options.isSuccessor === true ? `/${executors}` : '';
    this.#event = options.onEvent ?? stderrLog('executor');
    this.#link = new Link(options.socketPath, this);
    const outlet = {
      mayReport: () => this.#isGreeted(),
      isStopping: () => this.state === 'stopping',
      requestId: () => this.#requestId(),
      send: (text: string) => this.#link.send(text),
      restart: () => this.#restart(),
      fetchOutcome: outcomeFetcher(options.socketPath),
    };
    this.#abortGraceMs = options.abortGraceMs ?? DEFAULT_ABORT_GRACE_MS;
    const { onStuck = options.abortGraceMs === undefined ? 'wait' : 'abandon' } = options;
    if (!['wait', 'restart', 'abandon'].includes(onStuck)) throw new TypeError('onStuck is wait, restart or abandon');
    this.#runs = new ExecutorRuns(
      options.maxConcurrency ?? 1,
      { graceMs: this.#abortGraceMs, onStuck },
      outlet,
      this.#event,
    );
    this.#runs.keepsOutput = options.keepOutput !== false;
    for (const [key, task] of Object.entries(options.tasks ?? {})) this.#runs.tasks.set(key, taskDefinition(task));
    for (const [jobType, ops] of Object.entries(options.ops ?? {})) {
      const key = sessionTaskKey(jobType);
      if (this.#runs.tasks.has(key)) throw new TypeError(`${key} is served twice: by tasks and by ops`);
      this.#runs.tasks.set(key, sessionTask(ops));
    }
  }

  get terms(): ConnectionTerms {
    return this.#runs.limits;
  }

  async run(): Promise<void> {
    await runWithProcess(this, this.#event);
    // Force an exit soon if a handler has ignored its abort signal, because it could keep the process alive.
    if (this.#runs.abandoned > 0 || this.#runs.table.running > 0)
      setTimeout(() => process.exit(), LEAVE_WITHIN_MS).unref();
  }

  get finished(): Promise<void> {
    return this.#finished.promise;
  }

  start(): Promise<void> {
    if (this.state === 'idle') {
      this.state = 'connecting';
      this.#link.input({ type: 'started' });
    }
    return this.#started.promise;
  }

  async stop(options: { readonly graceMs?: number | undefined } = {}): Promise<void> {
    const { table, tasks, stuck } = this.#runs;
    const graceMs = Math.min(
      options.graceMs ?? this.#options.stopGraceMs ?? hostSettings().stopGraceMs ?? DEFAULT_STOP_GRACE_MS,
      MAX_GRACE_MS,
    );
    const interrupt = (): void => {
      this.#isGraceOver = true;
      this.#runs.perform(table.abandon('stopping'));
    };
    if (this.state === 'stopped' || this.state === 'stopping') {
      if (graceMs === 0) interrupt();
      else if (this.#isRestarting) setTimeout(interrupt, graceMs).unref();
      return this.finished.catch(() => undefined);
    }
    const withdrawn = [...tasks.keys()];
    this.state = 'stopping';
    tasks.clear();
    if (this.#link.phase === 'up') this.#sendTaskKeys('unregister_tasks', withdrawn);
    this.#runs.perform(table.stopCoordinators());
    // Do not wait for handlers that ignore their abort signal, because only the end of this process can end them. An
    // outcome has the whole grace period to reach a broker that is away.
    await this.#until(() => table.unfinished === stuck.size && (this.#isGraceOver || !table.hasOutcomes), graceMs);
    interrupt();
    await Promise.all(this.#runs.saves);
    await this.#until(() => table.unfinished === stuck.size, Math.min(this.#abortGraceMs, STOPPING_GRACE_MS) + 100);
    await this.#until(
      () => table.size === stuck.size,
      this.#isRestarting ? DEFAULT_STOP_GRACE_MS : Math.min(graceMs, REPORT_GRACE_MS),
    );
    if (this.#isRestarting) process.exit(RESTART_EXIT_CODE);
    this.#link.stop();
  }

  #restart(): void {
    if (this.state === 'stopping' || this.state === 'stopped') return;
    this.#isRestarting = true;
    void this.stop({ graceMs: MAX_GRACE_MS });
  }

  setTask(key: string, task: TaskHandler | TaskDefinition): void {
    if (this.state === 'stopping' || this.state === 'stopped') return;
    this.#runs.tasks.set(key, taskDefinition(task));
    this.#lastRemoved = undefined;
    if (this.#isGreeted()) this.#sendTaskKeys('register_tasks', [key]);
  }

  removeTask(key: string): void {
    if (!this.#runs.tasks.delete(key)) return;
    if (this.#runs.tasks.size === 0) this.#lastRemoved = key;
    if (this.#isGreeted()) this.#sendRemoval(key);
  }

  #sendRemoval(key: string): void {
    const { tasks, limits } = this.#runs;
    this.#sendTaskKeys('unregister_tasks', [key]);
    // After removing the last task, register an empty list. Otherwise the broker would assume that the executor is
    // stopping, and would make the jobs of the ops that it had declared wait for it to return.
    if (tasks.size === 0 && limits.extension)
      this.#link.send(encode('register_tasks', this.#requestId(), { tasks: [] }));
  }

  // The methods of `LinkOwner` follow.

  greet(): void {
    const { entries, effects } = this.#runs.table.resume(MAX_RESUME_ENTRIES);
    this.#runs.perform(effects);
    this.#helloId = this.#requestId();
    const { mode, runtimeId, maxConcurrency, software, maxSilenceMs } = this.#options;
    const hello = {
      mode: mode ?? 'worker',
      runtime_id: runtimeId ?? this.#ownRuntimeId,
      max_concurrency: maxConcurrency ?? 1,
      prefetch: PREFETCH,
      after_results: true,
      extensions: [EXTENSION],
      ...processFields(this.#instanceSuffix),
      software,
      max_silence_ms: maxSilenceMs,
      resume: entries as unknown as JsonObject[],
    };
    this.#link.send(encode('hello', this.#helloId, hello));
  }

  prepare(): void {
    this.#runs.perform(this.#runs.table.resumed(this.#runs.limits.wanted));
    if (this.#lastRemoved !== undefined) this.#sendRemoval(this.#lastRemoved);
    for (const id of this.#sendTaskKeys('register_tasks', [...this.#runs.tasks.keys()])) this.#preparing.add(id);
    if (this.#preparing.size === 0) this.#link.input({ type: 'prepared' });
  }

  up(): void {
    if (this.state === 'connecting') this.state = 'ready';
    this.#event('executor.ready', { extension: this.#runs.limits.extension, tasks: this.#runs.tasks.size });
    this.#started.resolve();
  }

  down(reason: unknown): void {
    if (this.state === 'ready') this.state = 'connecting';
    this.#runs.disconnected(reason);
    this.#preparing.clear();
    this.#event('executor.disconnected', { reason: reason instanceof Error ? reason.message : String(reason) });
  }

  end(reason: unknown): void {
    this.state = 'stopped';
    this.#runs.perform(this.#runs.table.abandon('stopping'));
    this.#event('executor.stopped', {});
    if (reason === undefined) {
      this.#started.resolve();
      this.#finished.resolve();
    } else {
      this.#started.reject(reason);
      this.#finished.reject(reason);
    }
  }

  message(envelope: Envelope): void {
    const push = readPush(envelope);
    if (push === undefined) {
      this.#replied(envelope);
      return;
    }
    switch (push.type) {
      case 'execute':
        this.#runs.ordered(push);
        return;
      case 'cancel_execution':
        this.#runs.cancelled(push);
        return;
      case 'ping':
        this.#link.pong(this.#requestId(), push.ping_id);
        return;
      case 'job_settled':
      case 'job_progress':
      case 'registry_changed':
      case 'jobs_ended':
        return;
    }
  }

  #replied(envelope: Envelope): void {
    const id = envelope.requestId;
    const refusal = envelope.type === 'error' ? readWireError(envelope).code : undefined;
    if (id === this.#helloId) {
      this.#helloId = '';
      if (refusal === undefined) this.#greeted(envelope);
      else this.#refused('hello', envelope);
    } else if (this.#runs.answered(id, refusal)) {
      if (refusal === undefined) this.#link.input({ type: 'accepted' });
    } else if (this.#preparing.delete(id)) {
      if (refusal !== undefined) this.#refused('register_tasks', envelope);
      else if (this.#preparing.size === 0) this.#link.input({ type: 'prepared' });
    } else if (refusal !== undefined) this.#event('request.refused', { code: refusal });
  }

  #greeted(envelope: Envelope): void {
    const terms = readHelloOk(envelope);
    this.#runs.limits = { ...terms, json: terms.extension ? VALUE_LIMITS_EXTENSION : TAY_VALUE_LIMITS };
    if (terms.extension) this.#link.allowLargeFrames(terms.maxFrameBytes);
    this.#link.input({ type: 'greeted' });
  }

  #refused(what: string, envelope: Envelope): void {
    const { code, message, reason } = readWireError(envelope);
    const error = new BrokerError(code, `the broker refused ${what}: ${message ?? reason ?? code}`);
    this.#link.input({ type: 'refused', retryable: TEMPORARY_REFUSALS.has(code), reason: error });
  }

  #isGreeted(): boolean {
    return this.#link.phase === 'preparing' || this.#link.phase === 'up';
  }

  /** Sends task keys in as many messages as necessary. Returns their request ids. */
  #sendTaskKeys(type: 'register_tasks' | 'unregister_tasks', keys: readonly string[]): string[] {
    const sent: string[] = [];
    const declare = type === 'register_tasks' && this.#runs.limits.extension;
    const perMessage = this.#runs.limits.maxTasksPerMessage;
    for (let at = 0; at < keys.length; at += perMessage) {
      const tasks = keys.slice(at, at + perMessage).sort();
      const declarations: JsonObject = {};
      for (const key of tasks) {
        const task = this.#runs.tasks.get(key);
        if (task !== undefined) declarations[key] = taskDeclaration(task);
      }
      const id = this.#requestId();
      this.#link.send(encode(type, id, { tasks, ...(declare ? { declarations } : {}) }));
      sent.push(id);
    }
    return sent;
  }

  #requestId(): string {
    this.#lastRequest += 1;
    return `x${this.#lastRequest}`;
  }

  /** Resolves when `condition` holds, at the latest after `ms`. */
  async #until(condition: () => boolean, ms: number): Promise<void> {
    const over = (): boolean => condition() || this.#link.phase === 'ended';
    if (over()) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#runs.onChange = () => {
        if (!over()) return;
        clearTimeout(timer);
        resolve();
      };
    });
    this.#runs.onChange = undefined;
  }
}
