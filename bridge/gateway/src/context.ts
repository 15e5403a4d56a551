/**
 * Defines the dependencies that nearly every component needs. A component declares any further dependencies itself, and
 * `compose.ts` passes them in.
 */
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import type { GatewayClock } from './clock.js';
import type { GatewayLimits } from './core/limits.js';
import type { Store } from './store/store.js';

export interface Context {
  readonly store: Store;
  readonly clock: GatewayClock;
  readonly limits: GatewayLimits;
  readonly log: EventLog;
}
