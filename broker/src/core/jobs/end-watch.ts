/**
 * Handles `watch_ends`. Finished jobs and sessions are counted and pushed as one summary, so a large batch of jobs does
 * not cause a flood of messages.
 */
import { wholeOfQueue } from '@reelhost/protocol';
import { isSkipped, type Job } from '../model/job.js';
import type { EndTally, Peer } from '../model/peer.js';
import type { Session } from '../model/session.js';
import { type Core, push, type RequestOf, reply } from '../state.js';
import { mayAccess } from './access.js';

const PUSH_INTERVAL_MS = 250;
/** For each outcome, so that many successes do not hide the ids of a few failures. */
const MAX_LISTED_JOBS = 32;
const MAX_LISTED_SESSIONS = 1_024;
/**
 * The maximum number of finished jobs, and of closed sessions, to read from the journal for `missed_since`. The limit
 * is needed because the read blocks the broker.
 */
const MAX_MISSED_ENDS = 5_000;

export function watchEnds(core: Core, peer: Peer, request: RequestOf<'watch_ends'>): void {
  const isNew = !core.endWatchers.has(peer);
  if (isNew) core.endWatchers.set(peer, { ends: null, sentAt: Number.NEGATIVE_INFINITY });
  reply(core, peer, 'accepted', request.request_id, '');
  if (isNew) countEarlierEnds(core, peer, request);
}

function countEarlierEnds(core: Core, peer: Peer, { since, missed_since }: RequestOf<'watch_ends'>): void {
  const jobs = new Map<string, Job>();
  if (missed_since !== undefined) {
    const missed = core.archive.listEnded(missed_since, MAX_MISSED_ENDS);
    for (const job of missed.jobs) jobs.set(job.id, job);
    // Sessions closed in the current commit batch are not in the journal yet.
    const closing = [...core.records.sessions].filter(({ closedAt }) => closedAt !== null);
    for (const session of [...missed.sessions, ...closing]) countSession(core, peer, session);
  }
  if (since !== undefined) {
    for (const job of core.recent.values()) if ((job.completedAt ?? 0) >= since) jobs.set(job.id, job);
  }
  // Leave out the jobs of the current commit batch, because `jobEnded` counts them after the commit.
  for (const { id } of core.records.jobs) jobs.delete(id);
  for (const job of jobs.values()) countJob(core, peer, job);
}

/** Counts a finished job for all `watch_ends` subscribers. Call it once the job's end is committed. */
export function jobEnded(core: Core, job: Job): void {
  if (core.endWatchers.size > 0) for (const peer of core.endWatchers.keys()) countJob(core, peer, job);
}

export function sessionEnded(core: Core, session: Session): void {
  for (const peer of core.endWatchers.keys()) countSession(core, peer, session);
}

function countSession(core: Core, peer: Peer, { id, closedAt }: Session): void {
  const ends = openTally(core, peer);
  ends.last_ended_at = Math.max(ends.last_ended_at, closedAt ?? 0);
  if (ends.session_ids.length < MAX_LISTED_SESSIONS) ends.session_ids.push(id);
}

function countJob(core: Core, peer: Peer, job: Job): void {
  const { id, state, failure, definition, completedAt } = job;
  if (definition.sessionId !== null || wholeOfQueue(definition.queue) !== undefined || !mayAccess(core, peer, job))
    return;
  const ends = openTally(core, peer);
  const outcome = state === 'cancelled' ? state : failure === null ? 'done' : 'failed';
  if (ends[outcome] < MAX_LISTED_JOBS) ends.job_ids.push(id);
  ends[outcome]++;
  if (isSkipped(job)) ends.skipped++;
  ends.last_ended_at = Math.max(ends.last_ended_at, completedAt ?? 0);
}

function noEnds(): EndTally {
  return { done: 0, failed: 0, cancelled: 0, job_ids: [], session_ids: [], skipped: 0, last_ended_at: 0 };
}

/**
 * Returns the summary of ended jobs and sessions for a subscriber's next `jobs_ended` message. If there is none yet,
 * starts one and schedules the message.
 */
function openTally(core: Core, peer: Peer): EndTally {
  const watch = core.endWatchers.get(peer);
  if (watch === undefined || watch.ends !== null) return watch?.ends ?? noEnds();
  const ends = noEnds();
  watch.ends = ends;
  core.timers.at(Math.max(core.now.mono, watch.sentAt + PUSH_INTERVAL_MS), () => {
    watch.ends = null;
    watch.sentAt = core.now.mono;
    push(core, peer, 'jobs_ended', `,${JSON.stringify(ends).slice(1, -1)}`);
  });
  return ends;
}
