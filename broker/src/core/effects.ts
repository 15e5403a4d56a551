/**
 * Defines the core's output for one commit batch: records to store and effects to carry out.
 *
 * The driver (../driver.ts), which does the core's I/O, commits the records in one transaction before it carries out
 * the effects, in order. So no peer sees a change before it is durable.
 */
import type { GpuQuery } from '@reelhost/daemon/gpus/listing';
import type { Hold } from './model/hold.js';
import type { Job, Secrets } from './model/job.js';
import type { ConnectionId, OpLists } from './model/peer.js';
import type { Registration, ResidentRecord } from './model/resident.js';
import type { Schedule } from './model/schedule.js';
import type { Session } from './model/session.js';
import type { StepRecord } from './model/step-record.js';
import type { StoredPayload } from './ports.js';

/** An action that ../driver.ts carries out for the core. Effects run in order, once their commit batch is durable. */
export type Effect =
  /** Sends one message to a connection. `requestId` is null if the message has no request id. */
  | {
      readonly kind: 'send';
      readonly to: ConnectionId;
      readonly type: string;
      readonly requestId: string | null;
      readonly text: string;
    }
  /**
   * Sends an `execute` message, whose text is `head`, the job's arguments and `tail`. The arguments are read from the
   * journal if necessary, and `secrets` are inserted into them.
   */
  | {
      readonly kind: 'execute';
      readonly to: ConnectionId;
      readonly head: string;
      readonly job: StoredPayload;
      readonly secrets: Secrets | null;
      readonly tail: string;
    }
  /**
   * Asks for a flow-control receipt: once the connection's send buffer is no longer full, the core gets the input
   * `taken` with this byte count.
   */
  | { readonly kind: 'requestReceipt'; readonly to: ConnectionId; readonly bytes: number }
  | { readonly kind: 'closeConnection'; readonly to: ConnectionId }
  /** Writes a piece of a job's output. `data` is base64. */
  | {
      readonly kind: 'writeOutput';
      readonly source: { readonly jobId: string; readonly executionId: string; readonly attempt: number };
      readonly stream: 'stdout' | 'stderr';
      readonly offset: number;
      readonly data: string;
    }
  /** Answers `read_output` from the job's files, which by then have all output that earlier effects write. */
  | {
      readonly kind: 'readOutput';
      readonly to: ConnectionId;
      readonly requestId: string;
      readonly jobId: string;
      readonly cursor: string;
      /** Whether no more output can come. */
      readonly isOver: boolean;
      readonly isStep: boolean;
      /** Whether the job's outcome says that its output could not be stored. */
      readonly wasNotKept: boolean;
    }
  /**
   * Removes the stored environment variables and standard input of a job that has succeeded. If `jobId` names the
   * stored request (order) of a schedule, removes that whole request.
   */
  | { readonly kind: 'closeOrder'; readonly jobId: string }
  /** Removes the output and the order of a job that `remove` has dropped. */
  | { readonly kind: 'removeJobFiles'; readonly jobId: string; readonly task: string }
  /** Turns pinned sources into copies and reports `sessionUnpinned`. */
  | { readonly kind: 'unpinSession'; readonly sessionId: string; readonly jobId: string }
  /** Asks `nvidia-smi`, and reports `gpusRead`. */
  | { readonly kind: 'readGpus'; readonly query: GpuQuery }
  /** Stores the most GPU memory that the run which began at `since` has been seen to use. */
  | { readonly kind: 'noteGpuPeak'; readonly jobId: string; readonly peak: { since: number; bytes: number } }
  /** Removes the directory and reports `directoryRemoved`. */
  | { readonly kind: 'removeSessionDirectory'; readonly sessionId: string }
  | {
      readonly kind: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly event: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

/** The changes that must be durable before the effects of their commit batch are carried out. */
export interface Records {
  readonly jobs: Set<Job>;
  /** Ids of finished jobs that `retry` has replaced. */
  readonly replacedJobs: string[];
  /** Holds to store in a journal row separate from any job's, by execution id. Null deletes the row. */
  readonly holds: Map<string, Hold | null>;
  /** Changed step records, by root job and path. */
  readonly steps: Map<string, StepRecord>;
  readonly sessions: Set<Session>;
  readonly schedules: Set<Schedule>;
  /** Finished jobs of which only the id is kept from now on. */
  readonly tombstones: string[];
  /** Cancelled schedules of which nothing is kept from now on. */
  readonly forgottenSchedules: string[];
  /** Tasks of which a job has started for the first time. */
  readonly taskNames: string[];
  /** The ops that each executor has declared, by its name. Null deletes the record. */
  readonly keptOps: Map<string, OpLists | null>;
  /** The records of resident executors, by name. Null deletes the record. */
  readonly residents: Map<string, ResidentRecord | null>;
  /** What each other executor has registered last, by name. Null deletes the record. */
  readonly registrations: Map<string, Registration | null>;
}

export function noRecords(): Records {
  return {
    jobs: new Set(),
    replacedJobs: [],
    holds: new Map(),
    steps: new Map(),
    sessions: new Set(),
    schedules: new Set(),
    tombstones: [],
    forgottenSchedules: [],
    taskNames: [],
    keptOps: new Map(),
    residents: new Map(),
    registrations: new Map(),
  };
}

export function hasNoRecords(records: Records): boolean {
  return Object.values(records).every((list: Iterable<unknown>) => list[Symbol.iterator]().next().done);
}
