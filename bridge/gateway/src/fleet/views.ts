/**
 * Builds the API's views of a job, of the runners, and of the figures for autoscaling. A job's figures for billing come
 * from the gateway's own record. The result and metrics that a runner reports are unverified, and appear under
 * `claims`.
 */
import { type Capabilities, withAllNames } from '@reelhost/reelbolt-protocol';
import { uncheckedRequirements } from '@reelhost/reelbolt-protocol/requirements';
import type { Drain } from '../core/causes.js';
import type { JobSummary } from '../core/history.js';
import type { Quarantine } from '../core/quarantine.js';
import { type Lane, type RunnerIdentity, runnerIdOf, unmet } from '../core/routing.js';
import type { Ops } from '../jobs/ops.js';
import type { Connection } from '../runners/connection.js';
import type { Held, Runners } from '../runners/runners.js';
import type { Job } from '../store/rows.js';

/** Formats a time for the API, as RFC 3339. */
export const time = (at: number | null): string | null => (at === null ? null : new Date(at).toISOString());
const parsed = (text: string | null | undefined): unknown => (text == null ? null : JSON.parse(text));

export function quarantineView(quarantine: Quarantine | undefined): Quarantine<string> | null {
  if (quarantine === undefined) return null;
  const { since, until } = quarantine;
  return { ...quarantine, since: new Date(since).toISOString(), until: new Date(until).toISOString() };
}

export function cancelView(job: Pick<Job, 'cancelReason' | 'cancelWhy' | 'cancelBy'>): JobSummary['cancel'] {
  const { cancelReason: reason, cancelWhy: why, cancelBy: by } = job;
  return reason === null ? null : { reason, why, ...(by !== null && { by }) };
}

/** Builds a job as the API shows it to an engine client. `sessionId` is present only if the job has a session. */
export function jobView(job: Job, runners: Runners): Record<string, unknown> {
  const held = runners.ofJob(job.id)?.held;
  const requires = parsed(job.requires) as object;
  const error = parsed(job.failure) as { readonly class: string } | null;
  return {
    id: job.id,
    name: job.title ?? job.name ?? null,
    sender: job.sender ?? undefined,
    state: job.state,
    sessionId: job.sessionId ?? undefined,
    jobType: job.jobType,
    target: job.target,
    orgId: job.orgId,
    executionId: job.executionId,
    stepId: job.stepId,
    iteration: job.iteration,
    purpose: job.purpose,
    idempotencyKey: job.idempotencyKey,
    priority: job.priority,
    requires,
    uncheckedRequires: uncheckedRequirements(requires),
    avoidRunners: parsed(job.avoidRunners) ?? [],
    abandonAfterSec: job.abandonAfterSec || null,
    attempt: job.attempt,
    maxAttempts: job.maxAttempts,
    leaseEpoch: job.leaseEpoch,
    leaseExpiresAt: time(job.leaseExpiresAt),
    timeoutSec: job.timeoutSec,
    runnerId: job.runnerKey === null ? null : runnerIdOf(job.runnerKey),
    runnerConnected: job.runnerKey !== null && runners.ofKey(job.runnerKey) !== undefined,
    createdAt: time(job.createdAt),
    startedAt: time(job.startedAt),
    finishedAt: time(job.finishedAt),
    cancel: cancelView(job),
    error,
    progress: parsed(held?.progress ?? job.progress),
    claims: { result: parsed(job.result), metrics: parsed(job.metrics) },
    // ReelBolt's engine reads the fields below. Never add a field `result`, because that engine cannot parse a job
    // whose `result` is an object.
    jobId: job.id,
    status: job.state,
    errorClass: error?.class ?? null,
    sessionLost: job.state === 'Expired',
  };
}

/** What a runner does for one job now. */
export interface JobNow {
  readonly jobId: string;
  readonly sessionId: string | null;
  /** The op that runs, or null. */
  readonly op: string | null;
  readonly opId: string | null;
  /** The latest progress of that op, or null. */
  readonly progress: { readonly stage: string; readonly percent?: number; readonly detail?: string } | null;
}

/** A connected runner, as its gateway sees it. */
export interface RunnerView {
  readonly runnerId: string;
  readonly kind: RunnerIdentity['kind'];
  readonly orgId: string | null;
  readonly slots: number;
  readonly freeSlots: number;
  readonly draining: boolean;
  /** Absent unless the runner sent `drain`. */
  readonly drain?: Drain;
  readonly paused: boolean;
  readonly quarantined: boolean;
  /** The ops of the tasks that the runner cannot start now. Absent if the runner does not report them. */
  readonly blockedOps?: readonly string[];
  readonly connectedAt: string | null;
  readonly capabilities: Capabilities;
  readonly jobs: readonly JobNow[];
}

/** The fields of a runner that ReelBolt's engine reads at the top level. */
interface RunnerPresence extends Pick<Capabilities, 'container' | 'agentVersion'> {
  readonly name: string;
  readonly running: number;
  /**
   * The job types that the runner offers, or none while it is paused, quarantined or outdated. ReelBolt's engine would
   * otherwise choose the runner and wait in vain.
   */
  readonly jobTypes: readonly string[];
}

function jobNow({ hold, sessionId, progress, answered }: Held, ops: Ops): JobNow {
  const running = sessionId === undefined ? undefined : ops.running(sessionId);
  const latest = parsed(progress) as (JobNow['progress'] & { opId?: string }) | null;
  const isOfOp = running === undefined || latest?.opId === undefined || latest.opId === running.opId;
  const isStale = answered !== undefined && (progress === answered.progress || latest?.opId === answered.opId);
  return {
    jobId: hold.jobId,
    sessionId: sessionId ?? null,
    op: running?.op ?? null,
    opId: running?.opId ?? null,
    progress: isOfOp && !isStale ? latest : null,
  };
}

/**
 * Lists the runners that are connected to this gateway. With `org`, it lists only those that may work for that
 * organisation. `caps` names the job types that a listed runner must offer.
 */
export function runnersView(
  { runners, ops }: { readonly runners: Runners; readonly ops: Ops },
  org: string | undefined,
  caps: readonly string[],
): (RunnerView & RunnerPresence)[] {
  return runners.all.flatMap((connection) => {
    const { welcomed, freeSlots, isDraining, drain, isPaused, held, blockedOps } = connection;
    if (welcomed === undefined) return [];
    const { identity, capabilities, since } = welcomed;
    if (org !== undefined && identity.kind === 'Desktop' && identity.orgId !== org) return [];
    const lacks = (jobType: string): boolean =>
      unmet({ jobType, requires: {}, maxOutputBytes: 0 }, capabilities) !== undefined;
    if (caps.some(lacks)) return [];
    const { runnerId, kind, orgId } = identity;
    const { slots, container, agentVersion } = capabilities;
    const quarantined = connection.slotLimit === 0;
    const jobTypes = isPaused || quarantined || welcomed.isOutdated ? [] : withAllNames(capabilities.jobTypes);
    const jobs = [...held.values()].map((one) => jobNow(one, ops));
    return [
      {
        ...{ runnerId, kind, orgId, slots, freeSlots, draining: isDraining, paused: isPaused },
        ...(drain !== undefined && { drain }),
        ...(blockedOps !== undefined && { blockedOps }),
        ...{ quarantined, connectedAt: time(since), capabilities, jobs },
        ...{ name: runnerId, running: jobs.length, jobTypes, container, agentVersion },
      },
    ];
  });
}

/** The number of a lane's jobs that are queued (`waiting`), and the number that are assigned or running (`held`). */
export interface LaneDepth {
  readonly lane: Lane;
  readonly waiting: number;
  readonly held: number;
}

function sum<T>(list: readonly T[], of: (one: T) => number): number {
  return list.reduce((total, one) => total + of(one), 0);
}

function isKind(kind: string): (connection: Connection) => boolean {
  return ({ welcomed }) => welcomed?.identity.kind === kind;
}

function isResting({ isDraining, isPaused }: Connection): boolean {
  return isDraining || isPaused;
}

/**
 * Builds the figures for autoscaling. They count the pool's jobs at all gateways, but only the runners that are
 * connected to this one. `buffer` is the number of spare slots to ask for.
 */
export function scalingView(depths: readonly LaneDepth[], runners: Runners, buffer: number): Record<string, number> {
  const pool = depths.filter(({ lane }) => lane.target === 'CloudPool');
  const queued = sum(pool, ({ waiting }) => waiting);
  const running = sum(pool, ({ held }) => held);
  const { all } = runners;
  const workers = all.filter(isKind('CloudPool'));
  const without = ({ welcomed }: Connection): boolean => welcomed?.capabilities.jobTypes.length === 0;
  return {
    desiredCloudPoolSlots: queued + running + buffer,
    queued,
    running,
    buffer,
    connectedCloudPool: workers.length,
    availableCloudPool: workers.filter((one) => !isResting(one) && !without(one) && one.slotLimit !== 0).length,
    freeSlotsCloudPool: sum(workers, ({ freeSlots }) => freeSlots),
    freeSlotsOrgRunner: sum(all.filter(isKind('Desktop')), ({ freeSlots }) => freeSlots),
    runnersWithoutJobTypes: all.filter(without).length,
    drainingRunners: all.filter(isResting).length,
  };
}
