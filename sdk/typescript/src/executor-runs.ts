/**
 * Runs the handlers of an executor and sends their reports while the broker is connected. core/execution-table.ts
 * decides which executions run or wait, and which reports to keep.
 */
import {
  type CancelExecution,
  ERROR_CODES,
  type ErrorCode,
  type ErrorRow,
  type Execute,
  encode,
  type JsonObject,
  type ProgressReport,
  RawJson,
} from '@reelhost/protocol';
import {
  type AbortCause,
  type ExecutionEffect,
  type ExecutionOrder,
  ExecutionTable,
  notServed,
  type Report,
} from './core/execution-table.js';
import type { OutcomeFetcher } from './dependency.js';
import { BrokerError } from './errors.js';
import type { EventListener, StuckPolicy } from './executor.js';
import { ExecutorOutput } from './executor-output.js';
import { FailedRuns } from './failed-runs.js';
import { OwnerWatch } from './owner-watch.js';
import { type OutputSink, printingTo } from './printed-output.js';
import { holdsResources, NO_LIMITS_YET, type ReportLimits, Run } from './run.js';
import type { TaskDefinition } from './task-definition.js';

/** Sends messages to the broker. */
export interface RunsOutlet {
  /** Whether reports may be sent. `hello_ok` must come first: it lists the executions that the broker still wants. */
  mayReport(): boolean;
  isStopping(): boolean;
  requestId(): string;
  send(text: string): void;
  /** Ends the process once the other jobs are done. */
  restart(): void;
  readonly fetchOutcome: OutcomeFetcher;
}

interface AbortRules {
  readonly graceMs: number;
  readonly onStuck: StuckPolicy;
}

/**
 * A `result_invalid` failure replaces a report once the broker has closed the connection over unreadable data this many
 * times while that report was the oldest unanswered one.
 */
const MAX_UNREADABLE = 2;
/** How long a job may wait for a slot in this executor before it is returned to the broker, in milliseconds. */
const WAITING_MS = 100;
/** A report that was refused for now is sent again after this time, in milliseconds. */
const RESEND_AFTER_MS = 1_000;

/** All executions of one executor. */
export class ExecutorRuns {
  readonly table: ExecutionTable;
  /** The registered tasks. */
  readonly tasks = new Map<string, TaskDefinition>();
  /** The limits of the current connection. */
  limits: ReportLimits = NO_LIMITS_YET;
  /** The number of handlers that ignored their abort signal and were abandoned. */
  abandoned = 0;
  keepsOutput = true;
  /** Executions whose handler ignores its abort signal and still has its slot. */
  readonly stuck = new Set<string>();
  /** Called after every change of the table. */
  onChange: (() => void) | undefined;
  #waiting: NodeJS.Timeout | undefined;
  readonly #orders = new Map<string, Execute>();
  readonly #runs = new Map<string, Run>();
  readonly #failed = new FailedRuns();
  /** Maps the request id of each unanswered report to its execution id. */
  readonly #reports = new Map<string, string>();
  /**
   * Counts, by execution id, how often a report was the oldest unanswered one when the broker closed the connection
   * over unreadable data.
   */
  readonly #unreadable = new Map<string, number>();
  readonly #abort: AbortRules;
  readonly #outlet: RunsOutlet;
  readonly #output: ExecutorOutput;
  readonly #event: EventListener;
  readonly #owners: OwnerWatch;

  constructor(capacity: number, abort: AbortRules, outlet: RunsOutlet, event: EventListener) {
    this.table = new ExecutionTable(capacity);
    this.#abort = abort;
    this.#outlet = outlet;
    this.#output = new ExecutorOutput({ ...outlet, isOpen: () => outlet.mayReport() && !!this.limits.maxOutputBytes });
    this.#event = event;
    const kill = (id: string): void => this.cancelled({ execution_id: id, kill: true });
    this.#owners = new OwnerWatch(this.#runs, () => outlet.mayReport(), kill);
  }

  /** The {@link Run.save} of each run that has one. */
  get saves(): Promise<void>[] {
    return [...this.#runs.values()].flatMap(({ save }) => save ?? []);
  }

  /** The broker sent `execute`. */
  ordered(execute: Execute): void {
    const order: ExecutionOrder = {
      executionId: execute.execution_id,
      reservationId: execute.reservation_id,
      jobId: execute.job_id,
      task: execute.task,
    };
    if (!this.tasks.has(execute.task)) {
      this.perform(this.table.refused(order, notServed('this executor does not serve the task')));
      return;
    }
    if (!this.#orders.has(order.executionId)) this.#orders.set(order.executionId, execute);
    this.perform(this.table.ordered(order));
    this.#watchQueue();
  }

  /** The broker sent `cancel_execution`. */
  cancelled({
    execution_id: id,
    reason = 'cancel',
    kill,
  }: Pick<CancelExecution, 'execution_id' | 'reason' | 'kill'>): void {
    if (kill === true) this.#runs.get(id)?.kill();
    this.perform(this.table.cancelled(id, reason));
  }

  /** Gives the queued jobs back to the broker if the first of them has not started within `WAITING_MS`. */
  #watchQueue(): void {
    const first = this.table.firstQueued;
    if (this.#waiting !== undefined || first === undefined || !this.limits.extension) return;
    this.#waiting = setTimeout(() => {
      this.#waiting = undefined;
      if (this.table.firstQueued === first && this.#outlet.mayReport()) this.perform(this.table.giveBack());
      else this.#watchQueue();
    }, WAITING_MS).unref();
  }

  /**
   * Handles a reply, and returns whether it was the reply to a report. The report is then settled, unless the broker
   * has refused it with a retryable error.
   */
  answered(requestId: string, refusal: string | undefined): boolean {
    this.#output.answered(requestId);
    const executionId = this.#reports.get(requestId);
    if (executionId === undefined) return false;
    this.#reports.delete(requestId);
    if (refusal !== undefined) this.#event('report.refused', { executionId, code: refusal });
    if (refusal !== undefined && rowOf(refusal)?.retryable === true) {
      setTimeout(() => this.perform(this.table.unanswered(executionId)), RESEND_AFTER_MS).unref();
    } else this.perform(this.table.settled(executionId));
    return true;
  }

  /**
   * Forgets the pending replies of a connection that has ended. If the broker closed it over unreadable data, the
   * oldest unanswered report is the suspected cause. A report that is suspected repeatedly is replaced, so that it is
   * not resent for ever.
   */
  disconnected(reason: unknown): void {
    this.#output.disconnected();
    this.#owners.start();
    const [oldest] = this.#reports.values();
    this.#reports.clear();
    if (oldest === undefined || !(reason instanceof BrokerError) || !isOurFault(reason.code)) return;
    const count = (this.#unreadable.get(oldest) ?? 0) + 1;
    this.#unreadable.set(oldest, count);
    if (count < MAX_UNREADABLE) return;
    this.#event('report.unreadable', { executionId: oldest, code: reason.code });
    this.table.unreadable(oldest, reason.message);
  }

  /** Performs the effects of the table. */
  perform(effects: readonly ExecutionEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'run':
          this.#run(effect.executionId);
          break;
        case 'sendStarted':
          // Send no `started` if the task was removed while the job waited for a slot. `#run` then refuses the job, so
          // that another executor gets it.
          if (!this.#runs.has(effect.execution.executionId) && !this.tasks.has(effect.execution.task)) break;
          this.#outlet.send(encode('started', this.#outlet.requestId(), ids(effect.execution)));
          this.#output.flush(effect.execution.executionId);
          this.#runs.get(effect.execution.executionId)?.repeatHold();
          break;
        case 'sendReport':
          this.#sendReport(effect.execution, effect.report);
          break;
        case 'abort':
          this.#runs.get(effect.executionId)?.abort(effect.cause);
          break;
        case 'forget':
          this.#runs.delete(effect.executionId);
          this.#orders.delete(effect.executionId);
          this.#unreadable.delete(effect.executionId);
          this.#output.forget(effect.executionId);
          break;
      }
    }
    this.onChange?.();
  }

  #run(executionId: string): void {
    const order = this.#orders.get(executionId);
    const definition = order === undefined ? undefined : this.tasks.get(order.task);
    if (order === undefined || definition === undefined) {
      // The task was removed while the job waited for a slot. Refuse the job in a microtask, because the execution
      // table's current effects must be performed first.
      queueMicrotask(() => this.perform(this.table.finished(executionId, notServed('the task was withdrawn'))));
      return;
    }
    const fields = { jobId: order.job_id, task: order.task };
    const run = new Run(order, this.#abort.graceMs, {
      limits: () => this.limits,
      isStopping: () => this.#outlet.isStopping(),
      fetchOutcome: this.#outlet.fetchOutcome,
      progress: (report) => this.#sendProgress(order, report),
      decided: (report) => this.#sendOutcome(order, report),
      ended: (report) => {
        this.#runs.delete(executionId);
        this.stuck.delete(executionId);
        if (report.type !== 'succeeded') this.#failed.add(order.job_id, run);
        this.#event('job.finished', { ...fields, outcome: report.type });
        this.perform(this.table.finished(executionId, report));
      },
      log: (level, msg) => printingTo(undefined, () => this.#event('job.log', { ...fields, level, msg })),
      output: this.#sinkOf(order),
      stuck: (cause, graceMs) => this.#stuck(order, cause, graceMs),
    });
    this.#runs.set(executionId, run);
    this.#failed.supersede(order.job_id);
    this.#event('job.started', { ...fields, attempt: order.attempt ?? 1 });
    void run.start(definition);
  }

  /**
   * Returns the sink for a job's output, or undefined if none is kept. The broker keeps no output of a session, because
   * it could hold presigned URLs.
   */
  #sinkOf(order: Execute): OutputSink | undefined {
    if (!this.keepsOutput || !this.limits.maxOutputBytes || order.session_id !== undefined) return undefined;
    return (stream, bytes) => {
      if (this.#runs.has(order.execution_id)) this.#output.write(order, stream, bytes);
    };
  }

  /**
   * Decides whether to abandon a handler that ignores its abort signal, or to wait for it. It always waits if the job
   * holds resources, because the job's report would make the broker free them while the handler still runs.
   */
  #stuck(order: Execute, cause: AbortCause, graceMs: number): 'abandon' | 'wait' {
    const { onStuck } = this.#abort;
    const fields = { jobId: order.job_id, task: order.task, graceMs };
    if (!holdsResources(order) && (onStuck === 'abandon' || cause === 'stopping')) {
      this.abandoned += 1;
      this.#event('job.abandoned', fields);
      return 'abandon';
    }
    this.stuck.add(order.execution_id);
    this.#event('job.stuck', { ...fields, onStuck });
    this.onChange?.();
    if (onStuck === 'restart') this.#outlet.restart();
    return 'wait';
  }

  #sendReport(execution: ExecutionOrder, report: Report): void {
    if (!this.#outlet.mayReport()) return;
    this.#output.flush(execution.executionId);
    if (report.type === 'interrupted' && !this.limits.extension) {
      // Send no report, because Tay v1 has no `interrupted` message. The executor's disconnect has the same effect.
      // Settle the execution in a microtask, because the execution table's current effects must be performed first.
      queueMicrotask(() => this.perform(this.table.settled(execution.executionId)));
      return;
    }
    const id = this.#outlet.requestId();
    this.#reports.set(id, execution.executionId);
    this.#outlet.send(encode(report.type, id, { ...ids(execution), ...contentOf(report, this.limits.extension) }));
  }

  /** Sends a job's outcome while its programs still run. The reply is ignored, because the final report repeats it. */
  #sendOutcome({ reservation_id, execution_id }: Execute, report: Report): void {
    if (!this.limits.acceptsWorking || !this.#outlet.mayReport()) return;
    this.#output.flush(execution_id);
    const fields = { reservation_id, execution_id, ...contentOf(report, true), working: true };
    this.#outlet.send(encode(report.type, this.#outlet.requestId(), fields));
  }

  #sendProgress(order: Execute, report: ProgressReport): void {
    if (!this.limits.extension || !this.#outlet.mayReport()) return;
    const { reservation_id, execution_id } = order;
    if (report.coordinating === true && order.session_id === undefined)
      this.perform(this.table.coordinates(execution_id));
    const progress = report as unknown as JsonObject;
    this.#outlet.send(encode('progress', this.#outlet.requestId(), { reservation_id, execution_id, progress }));
  }
}

function contentOf(
  report: Report,
  extension: boolean,
): { result?: RawJson; error?: RawJson; leftovers?: JsonObject[] } {
  if (report.type === 'interrupted') return {};
  if (report.type === 'failed') return { error: RawJson.trusted(report.error) };
  const leftovers = extension ? report.leftovers?.map((period) => ({ ...period })) : undefined;
  return { result: RawJson.trusted(report.result), ...(leftovers && { leftovers }) };
}

/** Whether the broker ended the connection because it could not read our bytes. */
function isOurFault(code: string): boolean {
  const row = rowOf(code);
  return row?.fault === 'peer' && row.fatal && !row.retryable;
}

function rowOf(code: string): ErrorRow | undefined {
  return Object.hasOwn(ERROR_CODES, code) ? ERROR_CODES[code as ErrorCode] : undefined;
}

function ids(execution: ExecutionOrder): { reservation_id: string; execution_id: string; job_id: string } {
  return { reservation_id: execution.reservationId, execution_id: execution.executionId, job_id: execution.jobId };
}
