/** The parts of a running gateway that need each other. `gateway.ts` makes them once. */

import type { EventLog } from '@reelhost/daemon/bounded-log';
import type { PoolCredentials } from './auth/pool-credentials.js';
import type { JobTokens } from './auth/tokens.js';
import type { GatewayClock } from './clock.js';
import type { GatewayLimits } from './core/limits.js';
import type { FailedOps } from './fleet/failed-ops.js';
import type { FleetWatch } from './fleet/fleet-watch.js';
import type { Tally } from './fleet/tally.js';
import type { AddressOf } from './http/client-address.js';
import type { Peers } from './http/peers.js';
import type { Assigner } from './jobs/assigner.js';
import type { JobWatch } from './jobs/job-watch.js';
import type { JobsInHand } from './jobs/jobs-in-hand.js';
import type { Ops } from './jobs/ops.js';
import type { Renewals } from './jobs/renewals.js';
import type { Runners } from './runners/runners.js';
import type { Availability } from './store/availability.js';
import type { Store } from './store/store.js';

export interface Parts {
  readonly store: Store;
  readonly clock: GatewayClock;
  readonly limits: GatewayLimits;
  readonly log: EventLog;
  /** The gateway as other computers reach it. */
  readonly publicUrl: () => string;
  readonly addressOf: AddressOf;
  readonly pool: PoolCredentials;
  /** Of the private authority that signed its certificate, or empty. */
  readonly fingerprint: string;
  readonly tokens: JobTokens;
  readonly runners: Runners;
  readonly availability: Availability;
  readonly assigner: Assigner;
  readonly renewals: Renewals;
  readonly ops: Ops;
  readonly watch: JobWatch;
  readonly jobsInHand: JobsInHand;
  readonly fleet: FleetWatch;
  readonly peers: Peers;
  readonly tally: Tally;
  readonly failedOps: FailedOps;
}
