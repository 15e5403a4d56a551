/** Declares the objects that `HostStatus`, `HostStop`, `HostWatches` and the request handler all depend on. */
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { Supervisor } from '../components/supervisor.js';
import type { ExecutorLimits } from './executor-limits.js';
import type { HostParts } from './host-parts.js';

export interface HostPieces {
  readonly host: HostParts;
  readonly supervisor: Supervisor;
  readonly limits: ExecutorLimits;
  readonly log: UpLog;
}
