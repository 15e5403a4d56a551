/**
 * Tracks which connections watch a job, and sends them its progress and outcome. See docs/reference/local-protocol.md,
 * Outcomes and progress.
 */
import { findJob } from '../lookup.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, push, type RequestOf, reply } from '../state.js';
import { mayAccess } from './access.js';
import { forgetPending, sendOutcome } from './pacing.js';

/**
 * Sends a finished job's outcome. For any other job it subscribes the connection to the progress and the end, and sends
 * the latest report first, because the next one may take long.
 */
export function watchJob(core: Core, peer: Peer, job: Job): void {
  if (isFinal(job.state)) return sendOutcome(core, peer, job);
  const { id, progress } = job;
  peer.watches.add(id);
  // A wait from inside a job may cause a deadlock of steps, or let the job start on a kept unit.
  core.dispatchWanted ||= peer.fromJob !== null;
  const subscribers = core.subscribers.get(id);
  if (subscribers === undefined) core.subscribers.set(id, new Set([peer]));
  else subscribers.add(peer);
  // A report that the rate limit has delayed is about to reach all subscribers.
  if (progress?.isWaiting === false) pushProgress(core, peer, id, progress.latest);
}

export function forgetWatches(core: Core, peer: Peer): void {
  for (const jobId of peer.watches) {
    const subscribers = core.subscribers.get(jobId);
    subscribers?.delete(peer);
    if (subscribers?.size === 0) core.subscribers.delete(jobId);
  }
  peer.watches.clear();
  for (const jobId of peer.owedOutcomes.keys()) forgetPending(core, peer, jobId);
}

/** Handles `watch`, which subscribes to existing jobs as `enqueue` with `watch: true` does to a new one. */
export function watch(core: Core, peer: Peer, request: RequestOf<'watch'>): void {
  const found: Job[] = [];
  const unknown: string[] = [];
  for (const id of new Set(request.job_ids)) {
    const job = findJob(core, id);
    if (job === null || job === 'expired' || !mayAccess(core, peer, job)) unknown.push(id);
    else found.push(job);
  }
  const fields = `,"job_ids":${JSON.stringify(found.map(({ id }) => id))},"unknown":${JSON.stringify(unknown)}`;
  reply(core, peer, 'watching', request.request_id, fields);
  for (const job of found) watchJob(core, peer, job);
}

function pushProgress(core: Core, peer: Peer, id: string, progress: string): void {
  push(core, peer, 'job_progress', `,"job_id":"${id}","progress":${progress}`);
}

/** Sends a job's latest progress to its subscribers, at most once per `progress_interval_ms`. */
export function publishProgress(core: Core, job: Job, latest: string): void {
  job.progress ??= { latest, sentAt: Number.NEGATIVE_INFINITY, isWaiting: false };
  job.progress.latest = latest;
  if (job.progress.isWaiting || !core.subscribers.has(job.id)) return;
  job.progress.isWaiting = true;
  const next = job.progress.sentAt + core.settings.progressIntervalMs;
  if (core.now.mono >= next) flushProgress(core, job);
  else core.timers.at(next, () => flushProgress(core, job));
}

/**
 * Ends the progress of a run. A delayed report is sent now, so that the job's outcome never overtakes it. The latest one
 * is forgotten, because it says nothing about the job's next run.
 */
export function endProgress(core: Core, job: Job): void {
  flushProgress(core, job);
  job.progress = null;
}

function flushProgress(core: Core, { id, progress }: Job): void {
  if (progress?.isWaiting !== true) return;
  progress.sentAt = core.now.mono;
  progress.isWaiting = false;
  for (const peer of core.subscribers.get(id) ?? []) pushProgress(core, peer, id, progress.latest);
}
