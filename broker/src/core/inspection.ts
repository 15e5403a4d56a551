/** Handles the read-only requests `inspect`, `status` and `result`. See docs/reference/local-protocol.md. */

import { type Inspect, JOB_STATES, SESSION_STATES, wholeOfQueue } from '@reelhost/protocol';
import { isOwnSoftware, type StatsView } from '@reelhost/protocol/internal';
import { gpusView } from './dispatch/card-views.js';
import { heldWaiters } from './dispatch/held-waiters.js';
import { pausesView } from './dispatch/named-pauses.js';
import { stuckWork } from './dispatch/stuck-work.js';
import { resourcesView, waitingView } from './dispatch/waiting.js';
import { refreshCards } from './gpus/readings.js';
import { isHidden, mayAccess, withoutHiddenIds } from './jobs/access.js';
import {
  errorText,
  FIELD_LEVELS,
  fitsPlainClient,
  jobMembers,
  jobSummary,
  jobText,
  needsFields,
  nestedErrorText,
  rawJobMember,
  runFields,
} from './jobs/job-view.js';
import { errorFor, outcomeErrorFor } from './jobs/ownership.js';
import { nextJobs } from './jobs/start-order.js';
import { findSession, keptJob, resultOf } from './lookup.js';
import { isFinal, isSkipped, type Job, type JobError } from './model/job.js';
import { cursorAfter } from './model/job-cursor.js';
import type { Peer } from './model/peer.js';
import { sessionText } from './model/session.js';
import { distinctUnits } from './model/shares.js';
import { spaceView } from './new-work.js';
import { spoiledView } from './peers/spoiled-executors.js';
import type { JobPage } from './ports.js';
import { inspectedSchedules } from './schedules/views.js';
import { ENVELOPE_BYTES, LIMIT_KEYS } from './settings.js';
import { hasRunningWork } from './sharing/budget.js';
import { awaitsCards } from './sharing/card-holders.js';
import { takenSlots } from './sharing/coordinators.js';
import { heldSlots } from './sharing/held-slots.js';
import { countNeededJobs } from './sharing/nested-waits.js';
import { listedExecutors, runtimesText } from './sharing/registry.js';
import { type Core, type RequestOf, refuse, reply } from './state.js';
import { endlessWait } from './steps/deadlock.js';
import { isStillStopping } from './steps/step-records.js';
import { stepMembers } from './steps/step-view.js';

/** A UTF-16 unit has at most this many bytes in UTF-8. */
const BYTES_PER_UNIT = 3;

/** The shortest id prefix to search for. A shorter one would match a large part of a long history. */
const SHORTEST_ID = 4;

const MAX_AWAITED_TASKS = 100;

/** How many jobs are read from the journal for one page of another user, who may see only a few of them. */
const MAX_FILTERED_JOBS = 1_000;

/** A `state` filter that selects the jobs with a `failure`, whatever their real state. */
const FAILED = 'failed';
/** A `state` filter that selects the next jobs to start, in a single page. */
const WAITING = 'waiting';

/**
 * Returns an error message for an invalid filter or cursor. Without the error, the client would get an empty page or
 * the first page again, and take it for a valid reply.
 */
function wrongPage(core: Core, request: Inspect): string | undefined {
  const { what, state, cursor, id } = request;
  if (what !== 'jobs' && what !== 'steps' && what !== 'sessions') return undefined;
  const states: readonly string[] = what !== 'sessions' ? [...JOB_STATES, FAILED, WAITING] : SESSION_STATES;
  if (state !== undefined && !states.includes(state)) return `state must be one of ${states.join(', ')}`;
  const form = isByEnd(request) ? /^\d{1,15}\.\d{1,15}$/ : /^\d{1,15}$/;
  if (what !== 'sessions' && cursor !== undefined && !form.test(cursor))
    return 'cursor must be next_cursor of the page before';
  if (what === 'jobs' && state === undefined && id !== undefined && id.length < SHORTEST_ID && !findSession(core, id))
    return `id must have at least ${SHORTEST_ID} characters`;
  return undefined;
}

export function inspect(core: Core, peer: Peer, request: Inspect): void {
  const wrong = wrongPage(core, request);
  if (wrong !== undefined) return refuse(core, peer, request, 'invalid_inspect', wrong);
  const showHost = (text: string): void => answer(core, peer, request, withoutHiddenIds(core, peer, text), null);
  switch (request.what) {
    case 'stats':
      return showHost(statsText(core));
    case 'resources':
      return showHost(JSON.stringify(resourcesView(core)));
    case 'gpus':
      refreshCards(core);
      return showHost(JSON.stringify(gpusView(core) ?? null));
    case 'runtimes':
      return showHost(runtimesText(core, '', heldWaiters(core)));
    case 'job':
      return inspectJob(core, peer, request);
    case 'jobs':
    case 'steps':
      return answer(core, peer, request, ...jobsPage(core, peer, request));
    case 'with_steps': {
      const ids = (request.job_ids ?? []).filter((id) => core.archive.countSteps(id) > 0 && !isHidden(core, peer, id));
      return answer(core, peer, request, JSON.stringify(ids), null);
    }
    case 'session': {
      const session = findSession(core, request.id ?? '');
      if (session === null)
        return refuse(core, peer, request, 'session_not_found', `there is no session ${request.id}`);
      return answer(core, peer, request, sessionText(session, core.identity), null);
    }
    case 'sessions': {
      const page = core.archive.listSessions(request);
      const current = page.sessions.map((stored) => core.sessions.get(stored.id) ?? stored);
      const sessions = current.map((session) => sessionText(session, core.identity));
      return answer(core, peer, request, `[${sessions.join(',')}]`, page.nextCursor);
    }
    case 'schedules':
      return answer(core, peer, request, ...inspectedSchedules(core, peer, request));
    case 'tasks':
      return answer(
        core,
        peer,
        request,
        JSON.stringify(request.tasks?.filter((task) => core.taskNames.has(task))),
        null,
      );
  }
}

function isLive(state: string | undefined): boolean {
  return state === WAITING || JOB_STATES.some((each) => each === state && !isFinal(each));
}

/** Whether the list is in the order of its jobs' ends. */
function isByEnd({ what, state }: Inspect): boolean {
  return what === 'jobs' && state !== undefined && !isLive(state);
}

/** Lists unfinished jobs from memory, to avoid searching a long history. The newest come first, as in the journal. */
function liveJobs(core: Core, peer: Peer, request: Inspect): JobPage {
  const before = request.cursor === undefined ? Number.POSITIVE_INFINITY : Number(request.cursor);
  const { state, tasks, queue, top_level: isTopLevel } = request;
  const isWanted = (job: Job): boolean =>
    tasks?.includes(job.definition.task) !== false &&
    (queue === undefined || queue === job.definition.queue) &&
    (isTopLevel !== true || wholeOfQueue(job.definition.queue) === undefined) &&
    mayAccess(core, peer, job);
  if (state === WAITING) return { jobs: nextJobs(core, request.limit, isWanted), nextCursor: null };
  const found: Job[] = [];
  for (const job of core.jobs.values()) {
    if (job.seq < before && job.state === state && isWanted(job)) found.push(job);
  }
  found.sort((a, b) => b.seq - a.seq);
  return limited({ jobs: found, nextCursor: null }, request);
}

function limited(page: JobPage, request: Inspect): JobPage {
  const jobs = page.jobs.slice(0, request.limit);
  const last = jobs.at(-1);
  return last && jobs.length < page.jobs.length ? { jobs, nextCursor: cursorAfter(last, isByEnd(request)) } : page;
}

function findPage(core: Core, peer: Peer, request: Inspect): JobPage {
  if (request.what === 'jobs' && isLive(request.state)) return liveJobs(core, peer, request);
  const read = peer.isForeign ? { ...request, limit: MAX_FILTERED_JOBS } : request;
  const { jobs, nextCursor } = request.what === 'steps' ? core.archive.listSteps(read) : core.archive.listJobs(read);
  return limited({ jobs: jobs.filter((job) => mayAccess(core, peer, job)), nextCursor }, request);
}

/** Returns a page of jobs and the next cursor. The page ends early if long errors would make it exceed a frame. */
function jobsPage(core: Core, peer: Peer, request: Inspect): [string, string | null] {
  const page = findPage(core, peer, request);
  const texts: string[] = [];
  let capacity = Math.floor(core.settings.extensionMaxFrameBytes / BYTES_PER_UNIT) - ENVELOPE_BYTES;
  let last = '';
  for (const job of page.jobs) {
    const current = core.jobs.get(job.id) ?? job;
    const text = jobSummary(core, current, sessionOf(core, job) + sharingOf(core, peer, current));
    if (texts.length > 0 && text.length > capacity)
      return [`[${texts.join(',')}]`, request.state === WAITING ? null : last];
    capacity -= text.length;
    texts.push(text);
    last = cursorAfter(job, isByEnd(request));
  }
  return [`[${texts.join(',')}]`, page.nextCursor];
}

/** Returns the job's JSON member `session`, whose labels show a client what the job belongs to. */
function sessionOf(core: Core, { definition }: Job): string {
  const session = definition.sessionId === null ? null : findSession(core, definition.sessionId);
  if (session === null) return '';
  return rawJobMember(
    'session',
    `{"state":"${session.state}","opened_at":${session.openedAt},"labels":${session.labels}}`,
  );
}

/**
 * Serializes a job's priority, dependencies, resources, origin, steps and reason for waiting as JSON members. Members
 * with default values are left out.
 */
function sharingOf(core: Core, peer: Peer, job: Job, endless?: string): string {
  const { after, runIf, needs, cwd, umask } = job.definition;
  let waiting = core.jobs.has(job.id) ? waitingView(core, job) : undefined;
  if (endless !== undefined)
    waiting = { reason: 'dependency', message: 'the job that waits for it', ...waiting, endless };
  const terms = {
    priority: job.priority || undefined,
    after: after.length > 0 ? after : undefined,
    cwd: cwd ?? undefined,
    foreign: job.foreign ?? undefined,
    ...job.origin,
  };
  // A job that is still stopping is detached from its execution, so read its resource units from its hold.
  const { units } = (job.execution ?? [...core.holds.values()].find(({ jobId }) => jobId === job.id)?.run)?.terms ?? {};
  const more = { umask, units: units && distinctUnits(units), run_if: runIf, skipped: isSkipped(job) || undefined };
  const course = jobMembers({ waiting }) + stepMembers(core, peer, job, (step) => waitingView(core, step));
  const own = needsFields(job.execution?.terms.needs ?? needs) + jobMembers({ ...terms, ...more });
  return own + withoutHiddenIds(core, peer, course);
}

function answer(core: Core, peer: Peer, request: Inspect, data: string, nextCursor: string | null): void {
  const cursor = nextCursor === null ? 'null' : JSON.stringify(nextCursor);
  const fields = `,"what":"${request.what}","data":${data},"next_cursor":${cursor}`;
  reply(core, peer, 'inspected', request.request_id, fields);
}

function inspectJob(core: Core, peer: Peer, request: Inspect): void {
  const job = keptJob(core, peer, request, request.id ?? '');
  if (job === null) return;
  const view = jobText(core, peer, job, true);
  const error = job.error === null ? 'null' : errorText(errorFor(peer, job.error));
  const stopping = (isFinal(job.state) && isStillStopping(core, job)) || undefined;
  const { interruptions, lastExecutor: executor, retriedAt: retried_at } = job;
  const tries = jobMembers({ interruptions, timeout_ms: job.definition.timeoutMs, stopping, executor, retried_at });
  const sharing = sharingOf(core, peer, job, endlessWait(core, peer, job));
  const more = runFields(job) + sessionOf(core, job) + sharing + tries + rawJobMember('error', error);
  answer(core, peer, request, `${view.slice(0, -1)}${more}}`, null);
}

/** The pids of the clients that belong neither to reelhost nor to a job, and do not use an executor's socket. */
function clientPids(core: Core): number[] {
  const clients = [...core.peers.values()].filter(
    ({ software, fromJob, socket }) => !isOwnSoftware(software) && fromJob === null && socket === null,
  );
  return [...new Set(clients.flatMap(({ clientPid }) => clientPid ?? []))];
}

function statsText(core: Core): string {
  let inFlight = 0;
  for (const peer of core.peers.values()) inFlight += takenSlots(core, peer);
  const { durability, finished, finishedSteps, ...journal } = core.world.facts();
  // Start with the journal's counts of finished jobs. The loop below adds the unfinished jobs, which are all in memory.
  const jobs: Record<string, number> = { ...finished };
  const steps: Record<string, number> = { ...finishedSteps };
  const awaited = new Set<string>();
  const stuck = stuckWork(core);
  const spoiled = spoiledView(core);
  const needed = countNeededJobs(core, core.policy.startsOwnJobs);
  const neededByDrain = countNeededJobs(core, true);
  const clients = clientPids(core);
  let waitingParts = 0;
  for (const { state, definition, step } of core.jobs.values()) {
    if (state !== 'executing' && !isFinal(state) && wholeOfQueue(definition.queue) !== undefined) waitingParts++;
    jobs[state] = (jobs[state] ?? 0) + 1;
    if (step !== null) steps[state] = (steps[state] ?? 0) + 1;
    if (state === 'available' && awaited.size < MAX_AWAITED_TASKS) awaited.add(definition.task);
  }
  return JSON.stringify({
    version: core.identity.version,
    generation: core.identity.generation,
    uptime_ms: Math.round(core.now.mono - core.startedAt),
    durability,
    journal: { ...journal, jobs, degraded: core.degraded },
    space: spaceView(core),
    connections: core.peers.size,
    ...(clients.length > 0 && { client_pids: clients }),
    runtimes: listedExecutors(core).length,
    in_flight: inFlight,
    held_slots: heldSlots(core),
    ...(stuck.length > 0 && { stuck_work: stuck }),
    ...(spoiled.length > 0 && { spoiled }),
    host_taken:
      core.claims.some(({ needs }) => needs.exclusive) ||
      [...core.holds.values()].some(({ run }) => run.terms.needs?.exclusive),
    host_busy: hasRunningWork(core) || core.sessions.size > 0,
    awaited_tasks: [...awaited],
    ...(core.gpus.fault !== null && awaitsCards(core) && { gpu_fault: core.gpus.fault }),
    ...(waitingParts > 0 && { waiting_parts: waitingParts }),
    ...(needed > 0 && { needed_jobs: needed }),
    ...(neededByDrain > 0 && { needed_by_drain: neededByDrain }),
    ...(core.pauses.length > 0 && { pauses: pausesView(core, heldWaiters(core).byPause) }),
    sessions_open: core.sessions.size,
    counters: core.counters,
    steps: { jobs: steps, counters: core.stepCounters },
    limits: Object.fromEntries([...LIMIT_KEYS].map(([name, key]) => [name, core.settings[key]])),
  } satisfies StatsView);
}

export function status(core: Core, peer: Peer, request: RequestOf<'status'>): void {
  const job = keptJob(core, peer, request, request.job_id);
  if (job === null) return;
  reply(core, peer, 'status', request.request_id, `,"status":"${job.state}","job":${jobText(core, peer, job, true)}`);
}

export function result(core: Core, peer: Peer, request: RequestOf<'result'>): void {
  const job = keptJob(core, peer, request, request.job_id);
  if (job === null) return;
  switch (job.state) {
    case 'completed': {
      const text = resultOf(core, job);
      if (!peer.extension && !fitsPlainClient(core, text, FIELD_LEVELS)) {
        const advice = 'this connection cannot take the result; ask with reelhost.1';
        return refuse(core, peer, request, 'result_too_large', advice);
      }
      return reply(core, peer, 'result', request.request_id, `,"result":${text}`);
    }
    case 'discarded': {
      const error = outcomeErrorFor(peer, job);
      return refuse(core, peer, request, 'task_failed', error?.message || 'the task failed', errorField(error));
    }
    case 'cancelled': {
      // The extension calls this error `job_cancelled`, but Tay's clients know only `task_cancelled`.
      const code = peer.extension ? 'job_cancelled' : 'task_cancelled';
      return refuse(core, peer, request, code, 'the job was cancelled', errorField(job.error));
    }
    case 'scheduled':
    case 'available':
    case 'executing':
    case 'retryable':
      return refuse(core, peer, request, 'result_not_ready', `the job is ${job.state}`);
  }
}

function errorField(error: JobError | null): string {
  return error === null ? '' : `,"error":${nestedErrorText(error)}`;
}
