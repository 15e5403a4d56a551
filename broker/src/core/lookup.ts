/** Looks up jobs and sessions, first in memory and then in the journal. */
import type { Job, JsonText } from './model/job.js';
import type { Peer } from './model/peer.js';
import type { Session } from './model/session.js';
import { type Core, type RequestRef, refuse } from './state.js';

export function findJob(core: Core, id: string): Job | 'expired' | null {
  return core.jobs.get(id) ?? core.recent.get(id) ?? findArchived(core, id);
}

/** Like {@link findJob}, but ignores cached jobs that retention has removed from the journal. */
export function findDurableJob(core: Core, id: string): Job | 'expired' | null {
  const recent = core.recent.get(id);
  return core.jobs.get(id) ?? (recent !== undefined && core.records.jobs.has(recent) ? recent : findArchived(core, id));
}

/** Reads a job from the journal, taking into account the tombstones that are not committed yet. */
function findArchived(core: Core, id: string): Job | 'expired' | null {
  return core.records.tombstones.includes(id) ? 'expired' : core.archive.findJob(id);
}

/** Returns the job that a request names. If it is unknown or has expired, refuses the request and returns null. */
export function keptJob(core: Core, peer: Peer, request: RequestRef, id: string): Job | null {
  const job = findJob(core, id);
  if (job !== null && job !== 'expired') return job;
  // Tay's protocol has no error code for a job whose result is no longer kept.
  const code = job === null || !peer.extension ? 'not_found' : 'job_expired';
  const text = job === null ? `there is no job ${id}` : `job ${id} ran, but its result is no longer kept`;
  refuse(core, peer, request, code, text);
  return null;
}

/** Returns the JSON text of a completed job's result, from memory or from the journal. */
export function resultOf(core: Core, job: Job): JsonText {
  return job.result ?? core.archive.readResult(job) ?? 'null';
}

export function findSession(core: Core, id: string): Session | null {
  return core.sessions.get(id) ?? core.archive.findSession(id);
}
