/** Defines the options of one piece of work. */

import type { Target } from './gateway/job.js';
import type { SessionEvent } from './session/context.js';

/** Every option has a default. */
export interface WorkOptions {
  /** The name in the gateway's lists, cut to 256 characters. Default: that of the first staged file. */
  readonly name?: string;
  /**
   * Names this piece of work. A program that is restarted with the same id can resume it. The default is a new id each
   * time, so the work cannot be resumed.
   */
  readonly executionId?: string;
  /**
   * How this program resumes when it is restarted with the same `executionId`. With `repeat` it runs from its start,
   * and gets the earlier results of its calls while their input is the same, but no other file of the earlier run. With
   * `continue` it skips what it has done and gets the earlier run's files, and every call that it makes runs. Without it,
   * a program repeats, or throws `Refused` if its first call differs from the earlier run's. See
   * "Restarts" in docs/reference/engine-client.md.
   */
  readonly onRestart?: 'repeat' | 'continue';
  /** Distinguishes pieces of work that share an `executionId`. Each has its own job and log of ops. Default `main`. */
  readonly stepId?: string;
  /** The folder in the store for the files of this work. Default: the execution id. */
  readonly projectId?: string;
  /**
   * Restricts the work to an organisation's own runners, or to the gateway's pool. Default: the organisation's runners
   * if the client has an `orgId`, and otherwise either.
   */
  readonly target?: Target;
  /** Stops the work at once, on the runner too. */
  readonly signal?: AbortSignal;
  /** Receives the work's events, with progress about once a second. */
  readonly onEvent?: (event: SessionEvent) => void;
  /** An integer. Work with a higher priority leaves the gateway's queue first. Default 0. */
  readonly priority?: number | undefined;
  /** A fixed limit for the wait in the gateway's queue. Default: none, see `stalledAfterSec`. */
  readonly startWithinSec?: number;
  /** Without `startWithinSec`: how long to wait while no matching runner takes work. Default one hour. */
  readonly stalledAfterSec?: number;
  /**
   * The gateway ends the job this long after this process last renewed it. Default 45. With an `executionId`, the
   * default applies only while other work is waiting at the gateway.
   */
  readonly abandonAfterSec?: number;
  /** How long the session may live. Default and maximum: four hours. */
  readonly timeoutSec?: number;
  /** The maximum size of one output file. Default 4 GiB. */
  readonly maxOutputBytes?: number;
  /**
   * What a runner must have: the lists `encoders`, `hardwareEncoders`, `filters`, `ops` and `labels`, and `ffmpegVersion`
   * (`'5.1'`, `'>=6'`), `os`, `arch`, `fontsetVersion`, `runtimeImageDigest`. Any other name causes a warning.
   */
  readonly requires?: Readonly<Record<string, unknown>>;
  /** The ids of runners to avoid, at most 32. If only those runners match for a minute, they get the work. */
  readonly avoidRunners?: readonly string[];
}
