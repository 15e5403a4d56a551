/** The options of one piece of work. */

import type { Target } from './gateway/job.js';
import type { SessionEvent } from './session/context.js';

/** All have defaults. */
export interface WorkOptions {
  /** The name in the gateway's lists, cut to 256 characters. Default: that of the first staged file. */
  readonly name?: string;
  /**
   * Names this piece of work. Keep it, and an engine that died goes on where it was. By default it is new each time, and
   * nobody can go on.
   */
  readonly executionId?: string;
  /**
   * What this program does when it is restarted with its `executionId`. If it will `repeat` its calls, it gets their
   * results while its input is the same, and no other file. If it will `continue` where it died, it gets the files, and
   * every call runs. Default: its first call decides; see "Restarts" in the reference.
   */
  readonly onRestart?: 'repeat' | 'continue';
  /** Names a part of the execution. */
  readonly stepId?: string;
  /** The folder of the store for the files of this work. Default: the execution. */
  readonly projectId?: string;
  /** Only an organisation's own computers, or only the gateway's pool. Default: see `orgId`. */
  readonly target?: Target;
  /** Stops the work at once, on the other computer too. */
  readonly signal?: AbortSignal;
  /** Hears what happens, with progress about once a second. */
  readonly onEvent?: (event: SessionEvent) => void;
  /** An integer. Work with a higher priority leaves the gateway's queue first. Default 0. */
  readonly priority?: number | undefined;
  /** A fixed limit for the wait in the gateway's queue. Default: none, see `stalledAfterSec`. */
  readonly startWithinSec?: number;
  /** Without `startWithinSec`: how long to wait while no matching runner takes work. Default one hour. */
  readonly stalledAfterSec?: number;
  /** The gateway ends the job this long after it last heard from this process. Default 45; with an `executionId`, only if other work waits. */
  readonly abandonAfterSec?: number;
  /** How long the session may live. Default and maximum: four hours. */
  readonly timeoutSec?: number;
  /** The largest file that may come back. Default 4 GiB. */
  readonly maxOutputBytes?: number;
  /**
   * What a runner must have: the lists `encoders`, `hardwareEncoders`, `filters`, `ops` and `labels`, and `ffmpegVersion`
   * (`'5.1'`, `'>=6'`), `os`, `arch`, `fontsetVersion`, `runtimeImageDigest`. Any other name causes a warning.
   */
  readonly requires?: Readonly<Record<string, unknown>>;
  /** The ids of runners to stay off, at most 32. If only they match for a minute, they get the work. */
  readonly avoidRunners?: readonly string[];
}
