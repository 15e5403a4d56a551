/** Creates the components of a gateway, each after those that it depends on. */
import { randomUUID } from 'node:crypto';
import { privateAuthorityIn } from './auth/authority.js';
import { PoolCredentials } from './auth/pool-credentials.js';
import { JobTokens } from './auth/tokens.js';
import { GatewayClock, systemClock } from './clock.js';
import { DEFAULT_LIMITS } from './core/limits.js';
import { FailedOps } from './fleet/failed-ops.js';
import { FleetWatch } from './fleet/fleet-watch.js';
import { Health } from './fleet/health.js';
import { Tally } from './fleet/tally.js';
import { addressReader } from './http/client-address.js';
import { Peers } from './http/peers.js';
import { Assigner } from './jobs/assigner.js';
import { JobWatch } from './jobs/job-watch.js';
import { JobsInHand } from './jobs/jobs-in-hand.js';
import { Ops } from './jobs/ops.js';
import { Renewals } from './jobs/renewals.js';
import type { GatewayOptions } from './options.js';
import { Runners } from './runners/runners.js';
import { Senders } from './senders/senders.js';
import { Availability } from './store/availability.js';
import { SparedDatabase } from './store/spared.js';
import { Store } from './store/store.js';

/** All components of a gateway. Only `gateway.ts` should use this type; a component declares just what it needs. */
export type Components = Readonly<Awaited<ReturnType<typeof compose>>>;

/**
 * Opens the database tables and creates the gateway's components. `publicUrl` is not called before the gateway's port
 * is known.
 * @throws if the database cannot be used
 */
export async function compose(options: GatewayOptions, publicUrl: () => string) {
  const clock = new GatewayClock(options.clock ?? systemClock);
  const limits = { ...DEFAULT_LIMITS, ...options.limits };
  const database = new SparedDatabase(options.database);
  const databaseNow = await database.now();
  if (databaseNow !== undefined) clock.follow(databaseNow);
  const instance = options.instance ?? randomUUID();
  const store = await Store.open(database, instance, limits.cloudPoolSlotsPerOrg, clock.now());
  const log = options.log ?? (() => undefined);
  const context = { store, clock, limits, log };
  const { poolCredential = '' } = options;
  const pool = new PoolCredentials(typeof poolCredential === 'string' ? () => poolCredential : poolCredential);
  const addressOf = addressReader(options.trustedProxies ?? []);
  const fingerprint = privateAuthorityIn(options.tls?.cert ?? '') ?? '';
  const tokens = new JobTokens(store.tokenKey);
  const peers = new Peers(store, options.internalToken, log, options.tls?.ownCa);
  const runners = new Runners();
  const tally = new Tally();
  const failedOps = new FailedOps();
  const health = new Health({ ...context, runners });
  const watch = new JobWatch(store, clock);

  // These callbacks break dependency cycles: each calls a component that is created later.
  const renewAll: Renewals['renewAll'] = (since) => renewals.renewAll(since);
  const offer: JobsInHand['offer'] = (...offered) => jobsInHand.offer(...offered);
  const completeIsDue: JobsInHand['completeIsDue'] = (at) => jobsInHand.completeIsDue(at);

  const availability = new Availability(database, clock, log, limits, renewAll);
  const assigner = new Assigner({ ...context, runners, availability, health, jobsInHand: { offer } });
  const ops = new Ops({ ...context, runners, availability, failedOps, health, jobsInHand: { completeIsDue } });
  const fleet = new FleetWatch({ ...context, runners, ops, peers, health });
  const jobsInHand = new JobsInHand({
    ...context,
    runners,
    availability,
    assigner,
    ops,
    watch,
    tokens,
    tally,
    health,
    fleet,
  });
  const renewals = new Renewals({ ...context, runners, availability, jobsInHand });
  const senders = new Senders({ ...context, jobsInHand });

  const access = { publicUrl, addressOf, fingerprint, pool, tokens, peers, senders };
  const jobs = { assigner, ops, jobsInHand, renewals, watch };
  return { ...context, ...access, ...jobs, runners, availability, fleet, tally, failedOps, health };
}
