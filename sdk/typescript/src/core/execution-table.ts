/**
 * Tracks an executor's executions, without any I/O. The table must never run an execution id twice.
 *
 * An execution is queued until a slot is free (but see `giveBack`), then running, and then finished. Its report is
 * kept, across reconnects, until the broker replies to it. After a reconnect, `hello.resume` lists all executions, and
 * the broker replies which ones it still wants. If the broker lacks the `reelhost.1` extension, all executions of the
 * lost connection are dropped, because such a broker runs interrupted jobs again.
 */

import type { Succeeded } from '@reelhost/protocol';
import { writeJson } from './json-text.js';

/** The ids and the task of an `execute` message. */
export interface ExecutionOrder {
  readonly executionId: string;
  readonly reservationId: string;
  readonly jobId: string;
  readonly task: string;
}

/**
 * The report of a finished execution, with its content as JSON text. `interrupted` means that this executor is
 * stopping, and that another one may run the job.
 */
export type Report =
  | { readonly type: 'succeeded'; readonly result: string; readonly leftovers?: Succeeded['leftovers'] }
  | { readonly type: 'failed'; readonly error: string }
  | { readonly type: 'interrupted' };

/** What the driver must do, in order. */
export type ExecutionEffect =
  | { readonly type: 'run'; readonly executionId: string }
  | { readonly type: 'sendStarted'; readonly execution: ExecutionOrder }
  | { readonly type: 'sendReport'; readonly execution: ExecutionOrder; readonly report: Report }
  | { readonly type: 'abort'; readonly executionId: string; readonly cause: AbortCause }
  | { readonly type: 'forget'; readonly executionId: string };

/** Why a job must stop. `stopping` means that its executor is stopping. */
export type AbortReason = 'cancel' | 'timeout' | 'session_closed' | 'stopping';
/** Why a run is stopped. `not_wanted`: the broker does not want its report. */
export type AbortCause = AbortReason | 'not_wanted';

/** The report of a run that ended because it was stopped. */
export function abortReport(cause: AbortCause, message: string): Report {
  if (cause === 'stopping') return { type: 'interrupted' };
  const type = cause === 'timeout' ? 'timeout' : 'cancelled';
  return { type: 'failed', error: writeJson({ type, message, cancelled: true }) };
}

/** The report for a job that never started. The broker sends the job to another executor and counts no attempt. */
export function notServed(message: string): Report {
  return { type: 'failed', error: JSON.stringify({ type: 'TaskNotRegistered', message }) };
}

/** The report for a job that has waited too long for a slot. The broker counts no attempt for it. */
const NO_SLOT: Report = {
  type: 'failed',
  error: JSON.stringify({ type: 'ServerError', message: 'executor capacity exceeded' }),
};

interface Entry {
  readonly order: ExecutionOrder;
  state: 'queued' | 'running' | 'finished';
  report: Report | undefined;
  /** The broker does not want the report. It is dropped when the run ends. */
  orphaned: boolean;
  /** The broker has seen the execution in `hello.resume`, and believes that it runs. */
  resumed: boolean;
  /** The execution only waits for other jobs, and has freed its slot. */
  isCoordinating?: boolean;
}

/** An entry of `hello.resume`. */
export interface ResumeEntry {
  readonly execution_id: string;
  readonly reservation_id: string;
  readonly job_id: string;
  readonly state: 'running' | 'finished';
}

/** The executions of one executor. */
export class ExecutionTable {
  readonly #entries = new Map<string, Entry>();
  readonly #capacity: number;
  /** Executions that wait for a slot, oldest first. Some may have ended meanwhile. */
  #queue: Entry[] = [];
  #running = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** The number of executions that hold a slot, including those that the broker no longer wants. */
  get running(): number {
    return this.#running;
  }

  /** The id of the oldest queued execution that `giveBack` would return to the broker. */
  get firstQueued(): string | undefined {
    return this.#queue.find(({ state, resumed }) => state === 'queued' && !resumed)?.order.executionId;
  }

  /** Executions that run or wait for a slot. */
  get unfinished(): number {
    let count = 0;
    for (const entry of this.#entries.values()) if (entry.state !== 'finished') count += 1;
    return count;
  }

  /** Whether a job's result or error awaits the broker's reply. An interruption is neither. */
  get hasOutcomes(): boolean {
    for (const { report } of this.#entries.values()) if (report && report.type !== 'interrupted') return true;
    return false;
  }

  /** Executions that have not ended, or whose report is not accepted. */
  get size(): number {
    return this.#entries.size;
  }

  /** Handles `execute`. A repeated message only makes the executor repeat `started` or the report. */
  ordered(order: ExecutionOrder): ExecutionEffect[] {
    const known = this.#entries.get(order.executionId);
    if (known !== undefined) {
      if (known.report !== undefined) return [{ type: 'sendReport', execution: known.order, report: known.report }];
      return known.state === 'running' ? [{ type: 'sendStarted', execution: known.order }] : [];
    }
    const entry: Entry = { order, state: 'queued', report: undefined, orphaned: false, resumed: false };
    this.#entries.set(order.executionId, entry);
    this.#queue.push(entry);
    return this.#fill();
  }

  /**
   * Handles an `execute` for a task that this executor does not serve. It sends the report without a `started` message.
   */
  refused(order: ExecutionOrder, report: Report): ExecutionEffect[] {
    const known = this.#entries.get(order.executionId);
    if (known !== undefined) return this.ordered(order);
    this.#entries.set(order.executionId, { order, state: 'finished', report, orphaned: false, resumed: false });
    return [{ type: 'sendReport', execution: order, report }];
  }

  /** Records that a run has ended with this report. */
  finished(executionId: string, report: Report): ExecutionEffect[] {
    const entry = this.#entries.get(executionId);
    if (entry === undefined || entry.state === 'finished') return [];
    if (entry.state === 'running' && entry.isCoordinating !== true) this.#running -= 1;
    if (entry.orphaned) {
      this.#entries.delete(executionId);
      return [{ type: 'forget', executionId }, ...this.#fill()];
    }
    entry.state = 'finished';
    entry.report = report;
    return [{ type: 'sendReport', execution: entry.order, report }, ...this.#fill()];
  }

  /** Frees the slot of a run that from now on only waits for other jobs. */
  coordinates(executionId: string): ExecutionEffect[] {
    const entry = this.#entries.get(executionId);
    if (entry?.state !== 'running' || entry.isCoordinating === true) return [];
    entry.isCoordinating = true;
    this.#running -= 1;
    return this.#fill();
  }

  /**
   * Stops the coordinators when the executor stops. They get no grace period, because the jobs that they wait for would
   * not start.
   */
  stopCoordinators(): ExecutionEffect[] {
    return [...this.#entries].flatMap(([id, { isCoordinating }]) =>
      isCoordinating ? this.cancelled(id, 'stopping') : [],
    );
  }

  /** Forgets an execution, once the broker has replied to its report. */
  settled(executionId: string): ExecutionEffect[] {
    const entry = this.#entries.get(executionId);
    if (entry === undefined || entry.state !== 'finished') return [];
    this.#entries.delete(executionId);
    return [{ type: 'forget', executionId }];
  }

  /** Sends a report again after the broker has refused it temporarily. */
  unanswered(executionId: string): ExecutionEffect[] {
    const entry = this.#entries.get(executionId);
    return entry?.report === undefined ? [] : [{ type: 'sendReport', execution: entry.order, report: entry.report }];
  }

  /** Replaces a report that the broker cannot read with a `result_invalid` failure, which the next connection sends. */
  unreadable(executionId: string, reason: string): void {
    const entry = this.#entries.get(executionId);
    if (entry?.report === undefined) return;
    const message = `the report ended the connection: ${reason}`;
    entry.report = { type: 'failed', error: writeJson({ type: 'result_invalid', message }) };
  }

  /** Handles the broker's `cancel_execution` message. */
  cancelled(executionId: string, cause: AbortCause): ExecutionEffect[] {
    const entry = this.#entries.get(executionId);
    if (entry === undefined || entry.state === 'finished') return [];
    if (entry.state === 'queued') {
      const message = 'stopped before it was started';
      const isUnknown = cause === 'stopping' && !entry.resumed;
      return this.finished(executionId, isUnknown ? notServed(message) : abortReport(cause, message));
    }
    return [{ type: 'abort', executionId, cause }];
  }

  /**
   * Gives the queued jobs back to the broker, except those that the broker believes to be running. The newest job is
   * sent first, so that the broker keeps their order.
   */
  giveBack(): ExecutionEffect[] {
    const waiting = this.#queue.filter(({ state, resumed }) => state === 'queued' && !resumed);
    this.#queue = this.#queue.filter(({ state, resumed }) => state === 'queued' && resumed);
    return waiting.reverse().flatMap(({ order }) => this.finished(order.executionId, NO_SLOT));
  }

  /** Builds at most `limit` entries for `hello.resume`, and stops the executions that do not fit. */
  resume(limit: number): { readonly entries: ResumeEntry[]; readonly effects: ExecutionEffect[] } {
    const entries: ResumeEntry[] = [];
    const effects: ExecutionEffect[] = [];
    for (const entry of this.#entries.values()) {
      if (entry.orphaned) continue;
      const { order } = entry;
      if (entries.length === limit) {
        effects.push(...this.#drop(entry));
        continue;
      }
      entries.push({
        execution_id: order.executionId,
        reservation_id: order.reservationId,
        job_id: order.jobId,
        state: entry.state === 'finished' ? 'finished' : 'running',
      });
    }
    return { entries, effects };
  }

  /**
   * Handles the broker's reply to `hello.resume`. `wanted` holds the executions that the broker still wants. It is
   * undefined for a broker without `reelhost.1`, which wants none.
   */
  resumed(wanted: ReadonlySet<string> | undefined): ExecutionEffect[] {
    const effects: ExecutionEffect[] = [];
    for (const [executionId, entry] of this.#entries) {
      if (entry.orphaned) continue;
      if (wanted?.has(executionId) !== true) effects.push(...this.#drop(entry));
      else if (entry.report !== undefined) {
        effects.push({ type: 'sendReport', execution: entry.order, report: entry.report });
      } else if (entry.state === 'running') effects.push({ type: 'sendStarted', execution: entry.order });
      else entry.resumed = true;
    }
    return effects;
  }

  /** Stops all running executions and refuses all queued ones. */
  abandon(cause: AbortCause): ExecutionEffect[] {
    const effects: ExecutionEffect[] = [];
    for (const executionId of [...this.#entries.keys()]) effects.push(...this.cancelled(executionId, cause));
    return effects;
  }

  #drop(entry: Entry): ExecutionEffect[] {
    const { executionId } = entry.order;
    entry.orphaned = true;
    if (entry.state === 'running') return [{ type: 'abort', executionId, cause: 'not_wanted' }];
    entry.state = 'finished';
    this.#entries.delete(executionId);
    return [{ type: 'forget', executionId }];
  }

  /** Starts queued executions while there are slots, oldest first. */
  #fill(): ExecutionEffect[] {
    const effects: ExecutionEffect[] = [];
    while (this.#running < this.#capacity) {
      const entry = this.#queue.shift();
      if (entry === undefined) break;
      if (entry.state !== 'queued') continue;
      entry.state = 'running';
      this.#running += 1;
      effects.push(
        { type: 'sendStarted', execution: entry.order },
        { type: 'run', executionId: entry.order.executionId },
      );
    }
    return effects;
  }
}
