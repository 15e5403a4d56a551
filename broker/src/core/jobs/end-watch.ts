/** Handles `watch_ends`. Ends are counted and pushed together, so the messages do not grow with a large batch. */
import { wholeOfQueue } from '@reelhost/protocol';
import type { Job } from '../model/job.js';
import type { EndTally, Peer } from '../model/peer.js';
import { type Core, push, type RequestOf, reply } from '../state.js';

const PUSH_INTERVAL_MS = 250;
const MAX_LISTED_JOBS = 32;
const MAX_LISTED_SESSIONS = 1_024;

export function watchEnds(core: Core, peer: Peer, request: RequestOf<'watch_ends'>): void {
  const { since } = request;
  const isNew = !core.endWatchers.has(peer);
  if (isNew) core.endWatchers.set(peer, { ends: null, sentAt: Number.NEGATIVE_INFINITY });
  reply(core, peer, 'accepted', request.request_id, '');
  if (!isNew || since === undefined) return;
  for (const job of core.recent.values())
    if ((job.completedAt ?? 0) >= since && !core.records.jobs.has(job)) countJob(core, peer, job);
}

/** Call it when the end of a job is committed. */
export function jobEnded(core: Core, job: Job): void {
  if (core.endWatchers.size > 0) for (const peer of core.endWatchers.keys()) countJob(core, peer, job);
}

export function sessionEnded(core: Core, sessionId: string): void {
  for (const peer of core.endWatchers.keys()) {
    const ids = openTally(core, peer).session_ids;
    if (ids.length < MAX_LISTED_SESSIONS) ids.push(sessionId);
  }
}

function countJob(core: Core, peer: Peer, { id, state, failure, definition }: Job): void {
  if (definition.sessionId !== null || wholeOfQueue(definition.queue) !== undefined) return;
  const ends = openTally(core, peer);
  const outcome = state === 'cancelled' ? state : failure === null ? 'done' : 'failed';
  if (ends.job_ids.length < MAX_LISTED_JOBS || (outcome === 'failed' && ends.failed === 0)) ends.job_ids.push(id);
  ends[outcome]++;
}

function noEnds(): EndTally {
  return { done: 0, failed: 0, cancelled: 0, job_ids: [], session_ids: [] };
}

/** The tally of the next push. The first end after a push schedules the next one. */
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
