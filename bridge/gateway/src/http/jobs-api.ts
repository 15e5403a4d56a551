/**
 * Serves the job routes that extend the specification: listing jobs, reading a job's details, sending keepalives,
 * reporting a job as failed, and previewing whether a runner could take a job.
 */
import { uncheckedRequirements } from '@reelhost/reelbolt-protocol/requirements';
import type { Context } from '../context.js';
import {
  CANCELLERS,
  type Canceller,
  type FailureDetail,
  type JobPage,
  type JobSummary,
  NO_SEQUEL,
  type Sequel,
  STATE_FILTERS,
} from '../core/history.js';
import { runnerIdOf, type Target } from '../core/routing.js';
import { taskOf } from '../core/task-ops.js';
import { JOB_STATES, type JobState } from '../core/transitions.js';
import { type Waiting, whyWaiting } from '../core/waiting.js';
import { classOf, storable } from '../fleet/failure-text.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import { cancelView, jobView, time } from '../fleet/views.js';
import { demandOf, textOf, textsOf } from '../jobs/job-requests.js';
import type { Runners } from '../runners/runners.js';
import type { NewFailure } from '../store/failures.js';
import type { JobFilter, ListedJob } from '../store/history.js';
import type { DetailedJob, Job } from '../store/rows.js';
import { bad } from './body-fields.js';
import { type HttpAnswer, type HttpRequest, json } from './http-answer.js';

export interface JobsParts extends Context {
  readonly fleet: FleetWatch;
  readonly runners: Runners;
}

const DEFAULT_PAGE_SIZE = 50;
const MAX_PAGE_SIZE = 500;
const MAX_KEEPALIVE_IDS = 1_000;
const LIST_PARAMETERS = [
  'state',
  'name',
  'executionId',
  'runner',
  'orgId',
  'jobType',
  'task',
  'sender',
  'find',
  'limit',
  'cursor',
];

/** `GET /jobs`. With `senderId` it lists only the jobs of that sender. */
export async function listJobs(
  parts: JobsParts,
  query: URLSearchParams,
  senderId?: string,
  filter: JobFilter = filterOf(query),
): Promise<HttpAnswer> {
  const limit = Number(query.get('limit') ?? DEFAULT_PAGE_SIZE);
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_PAGE_SIZE) {
    throw bad(`limit must be an integer from 1 to ${MAX_PAGE_SIZE}`);
  }
  const before = Number(query.get('cursor') || Number.MAX_SAFE_INTEGER);
  if (!Number.isSafeInteger(before) || before < 1) throw bad('cursor must be the "next" of an earlier page');
  const { jobs, next } = await parts.store.history.page({ ...filter, senderId }, before, limit);
  const sequels = await sequelsOf(parts, jobs);
  const waits = await waitsOf(parts, jobs);
  const summaries = jobs.map((job) => summaryOf(job, waits.get(job.id) ?? null, sequels.get(job.id) ?? NO_SEQUEL));
  return json(200, { jobs: summaries, next: next === undefined ? null : String(next) } satisfies JobPage);
}

type Attempt = Pick<Job, 'id' | 'state' | 'cancelReason' | 'failure' | 'jobKey'>;

function sequelsOf({ store }: JobsParts, jobs: readonly Attempt[]): Promise<Map<string, Sequel>> {
  // A sender may refuse the output of an attempt that has succeeded. A listed job does not show whether it has a key.
  const succeeded = jobs.filter(({ state, jobKey }) => state === 'Succeeded' && jobKey !== null);
  const idOf = ({ id }: Attempt): string => id;
  return store.attempts.sequels(jobs.filter(wasCutShort).map(idOf), succeeded.map(idOf));
}

function wasCutShort({ state, cancelReason, failure }: Attempt): boolean {
  return state === 'Cancelled' || cancelReason !== null || failure !== null;
}

/** Parses the filter of the job list. @throws {HttpError} 400 */
export function filterOf(query: URLSearchParams): JobFilter {
  // Reject unknown parameters. Ignoring a misspelt filter would list every job, and the caller might then cancel them
  // all.
  if ([...query.keys()].some((name) => !LIST_PARAMETERS.includes(name))) {
    throw bad(`the job list takes only these parameters: ${LIST_PARAMETERS.join(', ')}`);
  }
  const text = (name: string): string | undefined =>
    query.get(name) ? textOf({ [name]: query.get(name) }, name) : undefined;
  const runnerKey = text('runner');
  if (runnerKey !== undefined && runnerIdOf(runnerKey) === runnerKey)
    throw bad('runner must be device:ID or pool:NAME');
  const states = query.getAll('state').join(',').split(',').filter(Boolean).flatMap(statesOf);
  return {
    states: states.length === 0 ? JOB_STATES : [...new Set(states)],
    name: text('name'),
    executionId: text('executionId'),
    runnerKey,
    orgId: text('orgId'),
    jobType: text('jobType'),
    task: text('task'),
    sender: text('sender'),
    find: text('find'),
  };
}

function statesOf(word: string): readonly JobState[] {
  const states = STATE_FILTERS.get(word) ?? JOB_STATES.filter((state) => state === word);
  if (states.length === 0) throw bad(`state must be one or more of ${[...STATE_FILTERS.keys()].join(', ')}`);
  return states;
}

function summaryOf(job: ListedJob, waiting: Waiting | null, sequel: Sequel): JobSummary {
  const runnerId = job.runnerKey === null ? null : runnerIdOf(job.runnerKey);
  return {
    id: job.id,
    name: job.name ?? null,
    sender: job.sender ?? undefined,
    state: job.state,
    jobType: job.jobType,
    task: job.task,
    target: job.target,
    orgId: job.orgId,
    executionId: job.executionId,
    runnerId,
    runnerName: job.runnerName ?? runnerId,
    createdAt: time(job.createdAt),
    startedAt: time(job.startedAt),
    finishedAt: time(job.finishedAt),
    cancel: cancelView(job),
    error: JSON.parse(job.failure ?? 'null'),
    waiting,
    ...sequel,
  };
}

/** Returns why each queued job waits, by job id. */
export async function waitsOf(parts: JobsParts, jobs: readonly ListedJob[]): Promise<Map<string, Waiting | null>> {
  const reasons = new Map<string, Waiting | null>();
  const waits = new Map<string, Waiting | null>();
  for (const job of jobs.filter(({ state }) => state === 'Queued')) {
    const alike = `${job.lane} ${job.maxOutputBytes}`;
    if (!reasons.has(alike)) reasons.set(alike, await waitingOf(parts, job));
    waits.set(job.id, reasons.get(alike) ?? null);
  }
  return waits;
}

async function waitingOf(
  { store, fleet }: JobsParts,
  job: Pick<Job, 'state' | 'lane' | 'maxOutputBytes'>,
): Promise<Waiting | null> {
  const lane = job.state === 'Queued' ? await store.queue.lane(job.lane) : undefined;
  return lane === undefined ? null : whyWaiting(lane, job.maxOutputBytes, await fleet.candidates());
}

/** The answer to `GET /jobs/{id}`. */
export async function jobDetail(parts: JobsParts, job: DetailedJob, timedOut = false): Promise<HttpAnswer> {
  const nameOf = (key: string | null): string | null =>
    key === null ? null : ((key === job.runnerKey ? job.runnerName : null) ?? runnerIdOf(key));
  const stored = job.failureCount === 0 ? [] : await parts.store.failures.ofJob(job.id);
  const failures = stored.map(
    ({ failedAt, op, runnerKey, fault, code, message, log }): FailureDetail => ({
      at: new Date(failedAt).toISOString(),
      op: op || null,
      runnerId: runnerKey === null ? null : runnerIdOf(runnerKey),
      runnerName: nameOf(runnerKey),
      class: classOf(fault),
      code,
      message,
      log,
    }),
  );
  const task = taskOf((await parts.store.queue.lane(job.lane)) ?? {});
  const sequel = (await sequelsOf(parts, [job])).get(job.id) ?? NO_SEQUEL;
  const waiting = await waitingOf(parts, job);
  const details = { task, runnerName: nameOf(job.runnerKey), failures, waiting, ...sequel, timedOut };
  return json(200, Object.assign(jobView(job, parts.runners), details));
}

/**
 * Serves `POST /jobs/keepalive`, which records a keepalive for the listed jobs and returns those that have ended.
 * Unknown jobs count as ended, and with `senderId` so do all jobs that are not that sender's.
 */
export async function keepAlive(
  { store, clock }: JobsParts,
  { body = {} }: HttpRequest,
  senderId?: string,
): Promise<HttpAnswer> {
  const ids = textsOf(body, 'ids', MAX_KEEPALIVE_IDS);
  const open = await store.jobs.keepAlive(ids, clock.now(), senderId);
  return json(200, { ended: ids.filter((id) => !open.has(id)) });
}

/**
 * Serves `POST /routing`, which reports whether a runner could take the job that the body describes. It answers
 * separately for the pool and for the organisation's devices.
 */
export async function previewRouting(
  { fleet }: JobsParts,
  { body = {} }: Pick<HttpRequest, 'body'>,
): Promise<HttpAnswer> {
  const { lane, maxOutputBytes, requires } = demandOf(body, 'CloudPool');
  const candidates = await fleet.candidates();
  const at = (target: Target): Waiting => whyWaiting({ ...lane, target }, maxOutputBytes, candidates);
  const uncheckedRequires = uncheckedRequirements(requires);
  return json(200, { CloudPool: at('CloudPool'), OrgRunner: at('OrgRunner'), uncheckedRequires });
}

/** Parses the `by` parameter of `DELETE /jobs/{id}`. @throws {HttpError} 400 */
export function cancellerOf({ query }: HttpRequest): Canceller | undefined {
  const by = CANCELLERS.find((canceller) => canceller === query.get('by'));
  if (by === undefined && query.has('by')) throw bad(`by must be one of ${CANCELLERS.join(', ')}`);
  return by;
}

/** Parses the body of `POST /jobs/{id}/fail` into the failure to store. @throws {HttpError} 400 */
export function reportOf({ body = {} }: HttpRequest): NewFailure {
  const { message, log = null, class: whose = 'input' } = body;
  if (typeof message !== 'string' || (log !== null && typeof log !== 'string'))
    throw bad('message and log must be strings');
  if (whose !== 'input' && whose !== 'runner') throw bad('class must be input or runner');
  const op = body['op'] == null ? '' : textOf(body, 'op');
  return storable({ op, code: textOf(body, 'code'), fault: whose === 'input' ? 'input' : 'unsuited', message, log });
}
