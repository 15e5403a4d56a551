/** Declares the services that the ops `ffmpeg` and `ffprobe` need besides those of every session executor. */

import type { ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import type { Services } from '@reelhost/session-ops/ops/op';
import type { GpuSettings } from '../core/gpu.js';
import type { Capabilities } from '../probe/capabilities.js';
import type { Programs } from '../probe/programs.js';
import type { Sandbox } from '../sandbox/sandbox.js';
import type { CompetingJob, MemoryContention } from './memory-contention.js';

/** Shared by all ops of one ffmpeg executor. */
export interface MediaOwnServices extends Pick<Services, 'canPin'> {
  programs: Programs;
  /** What this ffmpeg supports. A list is empty if ffmpeg did not answer. */
  capabilities: Capabilities;
  sandbox: Sandbox;
  /**
   * A sentence that says why a wrapper script or a shim cannot start in the sandbox. Undefined if there is no such
   * problem.
   */
  wrapperObstacle?: string | undefined;
  /** The complete set of environment variables for ffmpeg and ffprobe. They inherit none from the executor. */
  environment: Readonly<Record<string, string>>;
  /** Which jobs may use the GPU, and which render node they use. */
  gpu: GpuSettings;
  /**
   * Tracks the programs that compete for memory. Undefined for a job with a pipe, which cannot be restarted, and which
   * other jobs should not wait for because it may never end.
   */
  contention?: MemoryContention | undefined;
  /** The job's id and restart status, which `ResourceWatch` uses when memory runs out. Set only for a local job. */
  competingJob?: CompetingJob | undefined;
  /** The socket on which a chunked encode enqueues its parts. */
  brokerSocket?: string | undefined;
  /** Reports that a program can no longer be started, which withdraws the executor's tasks. */
  programLost(program: 'ffmpeg' | 'ffprobe', message: string): void;
  /**
   * Restores temporary files that the system has removed, or recovers from a fault. It may replace the fields above, so
   * call it before reading them.
   */
  prepare?(): Promise<ExecutorFault | undefined>;
  /** Tests whether ffmpeg starts in its sandbox. A fault withdraws the tasks. */
  findFault?(): Promise<ExecutorFault | undefined>;
}

/** All services of the ffmpeg executor's ops. */
export type MediaServices = Services & MediaOwnServices;
