/**
 * One job of the gateway, from its creation to its end. The gateway finds an existing job by its key, so a repeated
 * request never creates a second one.
 */
import { createHash } from 'node:crypto';
import { Cancelled, NoRunner, Refused } from './errors.js';
import { type Answer, type GatewayApi, type Json, messageOf, type Patience, sleep } from './gateway-api.js';

/** Whose computers do the work: an organisation's own ones, or the gateway's pool. */
export type Target = 'OrgRunner' | 'CloudPool';

/** What to ask the gateway for. */
export interface JobOrder {
  readonly jobType: 'video.compile' | 'video.analyze.extract' | 'remotion.workspace-session';
  readonly executionId: string;
  readonly stepId: string;
  readonly orgId: string;
  readonly target: Target;
  readonly timeoutSec: number;
  readonly maxOutputBytes: number;
  readonly spec: Json;
  readonly requires: Json;
}

/** A running job with its session. */
export interface OpenJob {
  readonly jobId: string;
  readonly sessionId: string;
  readonly runnerId: string | undefined;
}

/** The computer of a job is gone. The session catches this and goes on elsewhere, so it never reaches the caller. */
export class JobLost extends Error {
  override readonly name = 'JobLost';
}

/** Nobody has taken the job, but the other kind of computers has a free place. The session asks there. */
export class FreeElsewhere extends Error {
  override readonly name = 'FreeElsewhere';
}

const FIRST_LOOK_MS = 100;
const LAST_LOOK_MS = 1_000;
/** So many looks lie between two questions why nobody has taken the job. */
const ASK_WHY_EVERY = 10;
/** A running job without a session for this long gets none: its execution has another open session. */
const SESSION_WITHIN_MS = 15_000;

/**
 * Creates the job, or finds it again. Returns undefined if it ended in an earlier life of this engine.
 * @throws Refused, GatewayAway
 */
export async function createJob(
  api: GatewayApi,
  order: JobOrder,
  purpose: string,
  patience: Patience,
): Promise<string | undefined> {
  const { maxOutputBytes, ...rest } = order;
  const key = createHash('sha256').update(`${order.executionId}|${order.stepId}|0|${purpose}`).digest('hex');
  const body = { ...rest, iteration: 0, purpose, idempotencyKey: key, limits: { maxOutputBytes } };
  const answer = await api.call('POST', '/jobs', body, patience);
  if (answer.status >= 300) throw new Refused(`the gateway refuses the job: ${messageOf(answer)}`);
  return isOver(answer.body) ? undefined : String(answer.body['id']);
}

/**
 * Waits until a computer has taken the job. `waiting` is called once, with the reason, if nobody takes it at once. With
 * `mayMove` the job does not wait for one kind of computers while the other is free.
 * @throws NoRunner after `startWithinMs`, FreeElsewhere, JobLost, Cancelled
 */
export async function openJob(
  api: GatewayApi,
  jobId: string,
  order: JobOrder,
  options: {
    startWithinMs: number;
    signal: AbortSignal | undefined;
    mayMove: boolean;
    waiting: (why: string, online: number) => void;
  },
): Promise<OpenJob> {
  const until = Date.now() + options.startWithinMs;
  const patience = { until, signal: options.signal };
  let runningSince: number | undefined;
  for (let look = 0; ; look += 1) {
    const job = await readJob(api, jobId, patience);
    const { state, sessionId, runnerId } = job;
    if (isOver(job)) throw whyOver(job);
    if (state === 'Running') {
      if (typeof sessionId === 'string') return { jobId, sessionId, runnerId: textOf(runnerId) };
      runningSince ??= Date.now();
    }
    if (runningSince !== undefined && Date.now() > runningSince + SESSION_WITHIN_MS) {
      await cancelJob(api, jobId, patience);
      throw new Refused(`the execution ${order.executionId} has another open session: close it first`);
    }
    if (Date.now() > until) {
      await cancelJob(api, jobId, patience);
      const withinSec = Math.round(options.startWithinMs / 1_000);
      throw new NoRunner(`nobody took the work within ${withinSec} s: ${(await whyNobody(api, order)).why}`);
    }
    if (look % ASK_WHY_EVERY === 3 && runningSince === undefined) {
      const { why, online } = await whyNobody(api, order);
      if (options.mayMove && (await freerTarget(api, order, order.target)) !== order.target) {
        await cancelJob(api, jobId, patience);
        throw new FreeElsewhere(why);
      }
      if (look === 3) options.waiting(why, online);
    }
    await sleep(Math.min(FIRST_LOOK_MS * 2 ** look, LAST_LOOK_MS), options.signal);
  }
}

interface ListedRunner {
  readonly runnerId: string;
  readonly kind: string;
  readonly freeSlots: number;
  readonly capabilities?: Json;
}

/** The computers of one target that offer this work. Each gateway knows its own only, so this is a hint. */
export async function runnersOf(
  api: GatewayApi,
  { orgId, jobType }: Pick<JobOrder, 'orgId' | 'jobType'>,
  target: Target,
): Promise<ListedRunner[]> {
  const path = `/runners?org=${encodeURIComponent(orgId)}&caps=${jobType}`;
  const answer = await api.call('GET', path, undefined, { until: 0 }).catch(() => undefined);
  const kind = target === 'CloudPool' ? 'CloudPool' : 'Desktop';
  const runners = (answer?.body['runners'] ?? []) as ListedRunner[];
  return runners.filter((runner) => runner.kind === kind);
}

/** The target whose computers have more free places now. `otherwise` if they have the same. */
export async function freerTarget(
  api: GatewayApi,
  order: Pick<JobOrder, 'orgId' | 'jobType'>,
  otherwise: Target,
): Promise<Target> {
  const free = async (target: Target): Promise<number> =>
    (await runnersOf(api, order, target)).reduce((sum, { freeSlots }) => sum + freeSlots, 0);
  const other = otherwise === 'CloudPool' ? 'OrgRunner' : 'CloudPool';
  return (await free(other)) > (await free(otherwise)) ? other : otherwise;
}

async function whyNobody(api: GatewayApi, order: JobOrder): Promise<{ why: string; online: number }> {
  const { orgId, jobType, target } = order;
  const online = (await runnersOf(api, order, target)).length;
  const whose = target === 'CloudPool' ? "in the gateway's pool" : `for ${orgId}`;
  const none = `no computer that offers ${jobType} is online ${whose}`;
  return { why: online === 0 ? none : `${online} computers are busy`, online };
}

/** Reads a job. @throws Refused if it does not exist */
export async function readJob(api: GatewayApi, jobId: string, patience: Patience, waitSec = 0): Promise<Json> {
  const wait = waitSec === 0 ? '' : `?wait=${waitSec}s`;
  const answer: Answer = await api.call('GET', `/jobs/${jobId}${wait}`, undefined, patience);
  if (answer.status !== 200) throw new Refused(`the job is gone: ${messageOf(answer)}`);
  return answer.body;
}

/** Whether the job has reached one of its last states. */
export function isOver({ state }: Json): boolean {
  return ['Succeeded', 'Failed', 'Cancelled', 'Expired'].includes(String(state));
}

/** Whether the work of an ended job may go on elsewhere (JobLost), or somebody wanted its end (Cancelled). */
export function whyOver({ state, cancel, error }: Json): JobLost | Cancelled {
  const { why, reason } = (cancel ?? {}) as Json;
  const { message, class: whose } = (error ?? {}) as Json;
  if (state === 'Expired') return new JobLost(String(message ?? 'its lease has ended'));
  if (state === 'Failed' && whose !== 'input') return new JobLost(String(message ?? 'the runner gave up'));
  // An idle session gives its place to others. Its owner did not ask for that.
  if (why === 'idle_timeout') return new JobLost('it was idle for too long');
  return new Cancelled(`the work was stopped: ${String(why ?? reason ?? message ?? 'its session was closed')}`);
}

/** Stops a job, if the gateway hears it. */
export async function cancelJob(api: GatewayApi, jobId: string, patience: Patience): Promise<void> {
  await api.call('DELETE', `/jobs/${jobId}`, undefined, patience).catch(() => undefined);
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
