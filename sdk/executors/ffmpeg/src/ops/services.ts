/** What the ops `ffmpeg` and `ffprobe` need besides the services of every session executor. */

import type { ExecutorFault } from '@reelhost/daemon/executor-fault';
import type { Services } from '@reelhost/session-ops/ops/op';
import type { GpuSettings } from '../core/gpu.js';
import type { Capabilities } from '../probe/capabilities.js';
import type { Programs } from '../probe/programs.js';
import type { Sandbox } from '../sandbox/sandbox.js';
import type { CompetingJob, MemoryContention } from './memory-contention.js';

/** Shared by all ops of one ffmpeg executor. */
export interface MediaOwnServices extends Pick<Services, 'canPin'> {
  programs: Programs;
  /** A list is empty if ffmpeg did not answer. */
  capabilities: Capabilities;
  sandbox: Sandbox;
  /** Set if a wrapper script or a shim cannot start in the sandbox. */
  wrapperObstacle?: string | undefined;
  /** The whole environment of a child. */
  environment: Readonly<Record<string, string>>;
  /** Who may use the graphics processor, and its render node. */
  gpu: GpuSettings;
  /** Undefined for a job that neither waits for memory nor is waited for. */
  crowd?: MemoryContention | undefined;
  /** Set for a local job. */
  competingJob?: CompetingJob | undefined;
  /** Where a chunked encode enqueues its steps. */
  brokerSocket?: string | undefined;
  /** A program cannot be started any more: its tasks are withdrawn. */
  programLost(program: 'ffmpeg' | 'ffprobe', message: string): void;
  /** Restores what the system has cleaned away. It may replace the fields above, so call it before reading them. */
  prepare?(): Promise<ExecutorFault | undefined>;
  /** Tests whether ffmpeg starts in its sandbox. A fault withdraws the tasks. */
  findFault?(): Promise<ExecutorFault | undefined>;
}

/** All services of its ops. */
export type MediaServices = Services & MediaOwnServices;
