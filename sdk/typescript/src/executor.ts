/** Declares the types of an executor. local-executor.ts implements them. */
import type { ConnectionTerms } from './hello-reply.js';
import type { SessionOps } from './session-task.js';
import type { TaskDefinition, TaskHandler } from './task-definition.js';

/** Receives the events of an executor or client, for a log. `fields` never hold arguments or results. */
export type EventListener = (event: string, fields: Readonly<Record<string, unknown>>) => void;

/**
 * What to do about a handler that ignores its abort signal.
 * - `wait`: the job keeps its slot and resources until the handler returns.
 * - `restart`: finish the other jobs, then exit with code 75, so that a supervisor starts a new process.
 * - `abandon`: free the slot, so the next job runs beside the handler. A job that holds resources is still awaited.
 */
export type StuckPolicy = 'wait' | 'restart' | 'abandon';

/** How an executor is set up. */
export interface ExecutorOptions {
  /** Default: the path of `resolveSocketPath`. */
  readonly socketPath?: string | undefined;
  /**
   * The name by which the broker knows the executor. Default: its configured name under `reelhost up`, else
   * `worker-<pid>`. After a lost connection, this process finds its jobs and pinned sessions again under this name. A
   * new process with the same name starts without those jobs and sessions.
   */
  readonly runtimeId?: string | undefined;
  /**
   * Set this if this process may have had an executor with the same `runtimeId` before. The broker then treats the new
   * executor as a new process, and does not send it the jobs that the earlier one may have started.
   */
  readonly isSuccessor?: boolean | undefined;
  /**
   * How many jobs run at the same time; default 1. A reelhost broker sends at most 1,024, because an executor cannot
   * resume more after a reconnect.
   */
  readonly maxConcurrency?: number | undefined;
  readonly mode?: 'worker' | 'embedded' | undefined;
  /** The name and version of the executor's software, which `reelhost status` shows. */
  readonly software?: string | undefined;
  /** How long a handler may take to end after its abort signal; default 10,000. Then `onStuck` applies. */
  readonly abortGraceMs?: number | undefined;
  /**
   * What to do about a handler that outlasts `abortGraceMs`. Default: `wait`, or `abandon` if `abortGraceMs` is set.
   */
  readonly onStuck?: StuckPolicy | undefined;
  /** How long running jobs may go on at a stop. Default: `stop_sec` under `reelhost up`, else 10,000. */
  readonly stopGraceMs?: number | undefined;
  /** How long a job may block the event loop before the executor counts as hung. Default: the broker's limit. */
  readonly maxSilenceMs?: number | undefined;
  /** Receives the executor's events. By default, connection changes and problems are printed on standard error. */
  readonly onEvent?: EventListener | undefined;
  /** Whether the host keeps what handlers log and print, for `reelhost follow`; default true. */
  readonly keepOutput?: boolean | undefined;
  /** The tasks to serve, by task key. */
  readonly tasks?: Readonly<Record<string, TaskHandler | TaskDefinition>> | undefined;
  /** Ops that this executor adds to the media sessions of a gateway, by job type. */
  readonly ops?: SessionOps | undefined;
}

/**
 * The state of an executor. It is `idle` before `start`, `connecting` while it is not registered with a broker, and
 * `ready` while it is. After `stop` it is `stopping`, and then `stopped`.
 */
export type ExecutorState = 'idle' | 'connecting' | 'ready' | 'stopping' | 'stopped';

/** A process that runs tasks for a broker. */
export interface Executor {
  readonly state: ExecutorState;
  /** Resolves when the executor is stopped; rejects when the broker refuses it for good. */
  readonly finished: Promise<void>;
  /**
   * What the broker announced on the current or last connection: its version, its limits and the folder of all session
   * directories.
   */
  readonly terms: ConnectionTerms;
  /**
   * Starts the executor, and resolves when it has stopped. SIGTERM and SIGINT stop it, and a second signal ends the
   * grace period. If standard input is a pipe or a socket, the executor also stops when that input ends, because this
   * means that its parent process is gone.
   */
  run(): Promise<void>;
  /** Connects, and resolves after the first registration or `stop`. It waits for a broker that is not there yet. */
  start(): Promise<void>;
  /**
   * Stops the executor. It takes no more jobs, lets running ones go on for `graceMs` (default `stopGraceMs`), and then
   * fires their abort signals. A job's outcome waits as long for a broker that is away. Within another 4 s the executor
   * delivers the remaining reports and disconnects. A job that does not end in time is interrupted, not failed: if it
   * is idempotent, it runs again. A handler must not await this, because it would wait for its own job.
   */
  stop(options?: { readonly graceMs?: number | undefined }): Promise<void>;
  /** Adds or replaces a task; jobs already running are not touched. */
  setTask(key: string, task: TaskHandler | TaskDefinition): void;
  /** Withdraws a task; jobs already running are not touched. */
  removeTask(key: string): void;
}
