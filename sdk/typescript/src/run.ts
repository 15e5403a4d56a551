/**
 * Runs a handler once, and manages its abort signal, its time limit, its progress and its final report. A run ends only
 * once, even if the handler throws a string, returns a value that is not JSON, or returns after it was abandoned.
 */

import {
  checkJson,
  type Execute,
  type JsonLimits,
  MAX_LEFTOVER_PERIODS,
  type ProgressReport,
  RawJson,
  redactLine,
  type Succeeded,
  VALUE_LIMITS_EXTENSION,
} from '@reelhost/protocol';
import { awakeClock, reportedFacts } from '@reelhost/protocol/internal';
import { LEFTOVER_GRACE_MS } from './command.js';
import { type AbortCause, abortReport, type Report } from './core/execution-table.js';
import { jsonTextOf } from './core/json-text.js';
import type { OutcomeFetcher } from './dependency.js';
import { markEnding } from './ending-marker.js';
import { describeFailure, TaskError } from './errors.js';
import { type ConnectionTerms, IDLE_TERMS } from './hello-reply.js';
import { type InterruptWhen, onInterruption, saveOf } from './interruption.js';
import { JobPrograms } from './job-programs.js';
import { orderKill } from './kill-order.js';
import { type OutputSink, printingTo } from './printed-output.js';
import { type JobLog, type TaskContext, taskContext } from './task-context.js';
import type { TaskDefinition } from './task-definition.js';

/** The limits of a report on the current connection. */
export interface ReportLimits extends ConnectionTerms {
  readonly json: JsonLimits;
}

/** Connects a run with its executor. */
export interface RunHooks {
  limits(): ReportLimits;
  /** Receives the latest progress every {@link PROGRESS_INTERVAL_MS}, or every report if `isTest` is set. */
  progress(report: ProgressReport): void;
  readonly isTest?: boolean;
  /** Whether the executor has begun to stop. */
  isStopping?(): boolean;
  readonly fetchOutcome: OutcomeFetcher;
  /** Receives the outcome early, while programs of the job still keep its slot and resources. `ended` repeats it. */
  decided?(report: Report): void;
  ended(report: Report): void;
  log(level: keyof JobLog, message: string): void;
  /** Undefined if the job's output is not kept. */
  readonly output?: OutputSink | undefined;
  /**
   * Called if the handler ignores its abort signal. Returning `abandon` ends the run without waiting for the handler.
   */
  stuck(cause: AbortCause, graceMs: number): 'abandon' | 'wait';
}

/**
 * How long a handler may take to end after its abort signal when the executor stops, in milliseconds. `reelhost up`
 * kills an executor 5 s after the stop's grace period, so this limit plus the wait for the broker to accept the last
 * reports must stay below 5 s.
 */
export const STOPPING_GRACE_MS = 3_000;
/** How long the programs of a handler that has failed may go on: enough for a cleanup that it has not awaited. */
const FAILED_GRACE_MS = 1_000;
/** Progress is sent at most this often, in milliseconds. */
const PROGRESS_INTERVAL_MS = 100;

const MAX_LOG_CHARACTERS = 8_000;
const LOG_PREFIXES = { info: '', warn: 'warning: ', error: 'error: ' };

const REASONS: Readonly<Record<AbortCause, readonly [string, string]>> = {
  cancel: ['cancelled', 'the job was cancelled'],
  timeout: ['timeout', 'the job ran longer than its timeout'],
  session_closed: ['cancelled', 'the session was closed'],
  not_wanted: ['cancelled', 'nobody waits for this job any more'],
  stopping: ['cancelled', 'the executor is stopping'],
};

/** Whether the job holds resources or the whole host, in addition to its slot. */
export function holdsResources(order: Execute): boolean {
  return order.uses !== undefined || order.exclusive === true;
}

/** One run of a handler. */
export class Run {
  /** The abort controller is created on first use, because it costs as much as the rest of a quick job. */
  #controller: AbortController | undefined;
  readonly #order: Execute;
  readonly #graceMs: number;
  readonly #hooks: RunHooks;
  #cause: AbortCause | undefined;
  #cancelDeadline: (() => void) | undefined;
  #deadlineAt = 0;
  /** What is left of the time limit while the job is suspended (`held` in a progress report). */
  #heldLeftMs: number | undefined;
  #progressTimer: NodeJS.Timeout | undefined;
  #progress: ProgressReport | undefined;
  /** The latest progress report, if the job has ever been suspended. `repeatHold` sends it again after a reconnect. */
  #sinceHeld: ProgressReport | undefined;
  #leftovers: Succeeded['leftovers'];
  #programs: JobPrograms | undefined;
  /** What the handler has returned or thrown, unless the job was stopped first. */
  #outcome: Report | undefined;
  #isDecided = false;
  /** A shutdown may have ended one of the handler's programs. */
  #hasLostProgram = false;
  #handlerEnd: Report['type'] | undefined;
  #ended = false;
  /** The executor has begun a later attempt of the job. */
  hasSuccessor = false;
  #giveUpTimer: NodeJS.Timeout | undefined;

  constructor(order: Execute, graceMs: number, hooks: RunHooks) {
    this.#order = order;
    this.#graceMs = graceMs;
    this.#hooks = hooks;
  }

  /** Runs the handler, and reports its outcome. */
  async start(definition: TaskDefinition): Promise<void> {
    this.#limit(Math.min(this.#order.timeout_ms, definition.maxTimeoutMs ?? Number.POSITIVE_INFINITY));
    let report: Report;
    try {
      const args = this.#order.args.value();
      if (typeof args !== 'object' || args === null || Array.isArray(args)) {
        throw new TaskError('invalid_args', 'args is not an object');
      }
      report = this.#success(await printingTo(this.#hooks.output, () => definition.handler(args, this.#context())));
    } catch (error) {
      if (this.#hasLostProgram) this.abort('stopping');
      report = this.#failure(error);
    }
    this.#handlerEnd = report.type;
    if (this.#cause === undefined) this.#outcome = report;
    if (this.#programs !== undefined) {
      // If the job holds resources, wait briefly for the programs that the handler has not awaited, because they may
      // still be writing the result.
      if (this.#hasSucceeded()) await this.#programs.leave(holdsResources(this.#order) ? LEFTOVER_GRACE_MS : 0);
      // End the job's programs before reporting a failure, so that they no longer run when a retry or cleanup starts.
      // Check for success again, because the job may have been cancelled during the wait above.
      if (!this.#hasSucceeded()) await this.#programs.end(FAILED_GRACE_MS);
    }
    this.#end(this.#withLeftovers(report));
  }

  #withLeftovers(report: Report): Report {
    return report.type === 'succeeded' && this.#leftovers ? { ...report, leftovers: this.#leftovers } : report;
  }

  /** Sends the job's outcome early, while its programs still run. */
  #decide(): void {
    if (this.#outcome === undefined || this.#ended) return;
    this.#isDecided = true;
    clearTimeout(this.#progressTimer);
    this.#flushProgress();
    this.#hooks.decided?.(this.#withLeftovers(this.#outcome));
  }

  #hasSucceeded(): boolean {
    return this.#handlerEnd === 'succeeded' && this.#cause === undefined;
  }

  #limit(ms: number): void {
    this.#deadlineAt = awakeClock.now() + ms;
    this.#cancelDeadline = awakeClock.after(ms, () => this.abort('timeout'));
  }

  /** Stops or resumes the job's timeout. Time in which the job is suspended does not count, here or at the broker. */
  #hold(isHeld: boolean): void {
    const leftMs = this.#heldLeftMs;
    if (isHeld === (leftMs !== undefined)) return;
    this.#cancelDeadline?.();
    this.#heldLeftMs = isHeld ? this.#deadlineAt - awakeClock.now() : undefined;
    if (leftMs !== undefined) this.#limit(leftMs);
  }

  /** Reports the end. Only the first call counts. */
  #end(report: Report): void {
    if (this.#ended) return;
    this.#cancelDeadline?.();
    clearTimeout(this.#giveUpTimer);
    this.#flushProgress();
    clearTimeout(this.#progressTimer);
    this.#ended = true;
    this.#hooks.ended(report);
  }

  get isAborted(): boolean {
    return this.#cause !== undefined;
  }

  /** The processes with which this step ends, until its handler has ended. */
  get owners(): NonNullable<NonNullable<Execute['step_rules']>['owners']> {
    return (this.#handlerEnd === undefined && this.#order.step_rules?.owners) || [];
  }

  /** Kills the job's programs at once, even those that an earlier abort has given time to stop. */
  kill(): void {
    if (this.#controller !== undefined) orderKill(this.#controller.signal);
  }

  /** Asks the handler to stop. Only the first cause counts. */
  abort(cause: AbortCause): void {
    if (this.#cause !== undefined || this.#ended) return;
    if (!this.#isDecided && cause !== 'not_wanted') this.#decide();
    // Once the handler has succeeded, do not abort for a timeout or because the broker no longer wants the report. An
    // abort would end the job's programs, which the handler may have left running on purpose.
    if (this.#hasSucceeded() && (cause === 'timeout' || cause === 'not_wanted')) return;
    this.#cause = cause;
    // The broker knows of every other cause, and must know that a script's end is not the script's own doing.
    if (cause === 'stopping' && this.#programs !== undefined) this.#hooks.progress({ stage: 'stopping', ending: true });
    const [code, message] = REASONS[cause];
    const graceMs = cause === 'stopping' ? Math.min(this.#graceMs, STOPPING_GRACE_MS) : this.#graceMs;
    const giveUp = (): void => {
      if (this.#handlerEnd !== undefined || this.#hooks.stuck(cause, graceMs) === 'wait') return;
      this.#end(abortReport(cause, `${message}, and did not end within ${graceMs} ms`));
    };
    const startTimer = (): void => {
      if (!this.#ended) this.#giveUpTimer = setTimeout(giveUp, graceMs);
    };
    if (this.save === undefined) startTimer();
    else void this.save.then(startTimer);
    printingTo(this.#hooks.output, () => this.#abortController().abort(new TaskError(code, message)));
  }

  /** Resolves when the job's program has had its time to save. Undefined unless the handler called `allowToSave`. */
  get save(): Promise<void> | undefined {
    return this.#controller && saveOf(this.#controller.signal);
  }

  #abortController(): AbortController {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      onInterruption(this.#controller.signal, (when) => this.#interrupt(when));
    }
    return this.#controller;
  }

  /**
   * Interrupts the job because a shutdown may have ended one of its programs: at once for `now`, and otherwise only if
   * the handler then fails. It does so, and returns true, only while the handler runs and the executor is stopping.
   */
  #interrupt(when: InterruptWhen): boolean {
    if (this.#handlerEnd !== undefined || this.#hooks.isStopping?.() !== true) return false;
    this.#hasLostProgram = true;
    if (when === 'now') this.abort('stopping');
    return true;
  }

  #jobPrograms(): JobPrograms {
    if (this.#programs !== undefined) return this.#programs;
    const warn = (text: string): void => this.#log('warn', redactLine(text));
    this.#programs = new JobPrograms(this.#abortController(), warn, () => this.hasSuccessor);
    if (this.#hasSucceeded()) void this.#programs.leave(0);
    else if (this.#handlerEnd !== undefined) this.#programs.close();
    return this.#programs;
  }

  #markEnding(isSet: boolean): void {
    if (this.#order.session_id !== undefined || this.hasSuccessor) return;
    markEnding(this.#hooks.limits().sessionsDir, this.#order.job_id, isSet);
  }

  #context(): TaskContext {
    return taskContext({
      order: this.#order,
      terms: this.#hooks.limits(),
      fetchOutcome: this.#hooks.fetchOutcome,
      signal: () => this.#abortController().signal,
      programs: () => {
        if (this.#cause === undefined && this.#handlerEnd === undefined) this.#markEnding(false);
        return this.#jobPrograms();
      },
      noteEnding: () => {
        // A shutdown may have ended a script while its job still has time, and left the commands of its steps behind.
        if (this.#cause !== undefined || this.#hooks.isStopping?.() === true) this.#markEnding(true);
      },
      reason: () => {
        if (this.#cause !== undefined && this.#cause !== 'not_wanted') return this.#cause;
        return this.#controller?.signal.aborted ? 'cancel' : undefined;
      },
      progress: (report) => this.#noteProgress(report),
      log: (level, message) => this.#log(level, redactLine(String(message).slice(0, MAX_LOG_CHARACTERS))),
      output: this.#hooks.output,
      noteLeftovers: (period) => {
        this.#leftovers = [...(this.#leftovers ?? []), period].slice(-MAX_LEFTOVER_PERIODS);
      },
    });
  }

  #log(level: keyof JobLog, message: string): void {
    this.#hooks.log(level, message);
    this.#hooks.output?.('stderr', Buffer.from(`${LOG_PREFIXES[level]}${message}\n`));
  }

  #success(value: unknown): Report {
    const limits = this.#hooks.limits();
    const written = value instanceof RawJson ? value : jsonTextOf(value);
    if ('fault' in written) throw new TaskError('result_invalid', `the result cannot be sent: ${written.fault}`);
    const result = written.text;
    const bytes = Buffer.byteLength(result);
    if (bytes > limits.maxResultBytes) {
      throw new TaskError('result_too_large', `the result has ${bytes} bytes, allowed are ${limits.maxResultBytes}`);
    }
    const excess = checkJson(result, limits.json);
    if (excess !== undefined) throw new TaskError('result_invalid', `the result is ${excess.replaceAll('_', ' ')}`);
    return { type: 'succeeded', result };
  }

  #failure(error: unknown): Report {
    const limits = this.#hooks.limits();
    if (this.#cause !== undefined) {
      const message = error instanceof Error ? error.message : REASONS[this.#cause][1];
      return abortReport(this.#cause, message.slice(0, 500));
    }
    return { type: 'failed', error: describeFailure(error, limits.extension, limits.maxErrorBytes) };
  }

  #noteProgress(report: ProgressReport): void {
    if (this.#ended) return;
    const { stage, percent, detail, held, coordinating, busy, frame } = report;
    this.#hold(held === true);
    this.#progress = {
      stage: String(stage).slice(0, 200),
      ...(percent === undefined || Number.isNaN(percent) ? {} : { percent: Math.min(100, Math.max(0, percent)) }),
      ...(detail === undefined ? {} : { detail: String(detail).slice(0, 1_000) }),
      ...(held === true && { held }),
      ...(coordinating === true && { coordinating }),
      ...(Number.isSafeInteger(busy) && { busy: Number(busy) }),
      ...(Number.isSafeInteger(frame) && { frame: Number(frame) }),
      ...reportedFacts(report),
    };
    if (held === true || this.#sinceHeld !== undefined) this.#sinceHeld = this.#progress;
    if (this.#progressTimer === undefined) this.#flushProgress();
  }

  /**
   * Tells the broker after a reconnect whether the job is still suspended. The broker may have missed the suspension,
   * and would then count the suspended time towards the job's timeout.
   */
  repeatHold(): void {
    // Send an early outcome again too, because it may have been lost with the connection.
    if (this.#isDecided) this.#decide();
    if (this.#sinceHeld !== undefined && !this.#ended) this.#hooks.progress(this.#sinceHeld);
  }

  #flushProgress(): void {
    const report = this.#progress;
    this.#progressTimer = undefined;
    if (report === undefined) return;
    this.#progress = undefined;
    this.#hooks.progress(report);
    if (this.#hooks.isTest === true) return;
    this.#progressTimer = setTimeout(() => this.#flushProgress(), PROGRESS_INTERVAL_MS);
  }
}

/** The limits before the first `hello_ok`. */
export const NO_LIMITS_YET: ReportLimits = {
  ...IDLE_TERMS,
  maxResultBytes: Number.POSITIVE_INFINITY,
  json: VALUE_LIMITS_EXTENSION,
};
