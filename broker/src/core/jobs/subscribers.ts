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

/** Subscribes a connection to the end and the progress of an unfinished job. */
export function watchJob(core: Core, peer: Peer, jobId: string): void {
  peer.watches.add(jobId);
  // A wait from inside a job may cause a deadlock of steps, or let the job start on a kept unit.
  core.dispatchWanted ||= peer.fromJob !== null;
  const subscribers = core.subscribers.get(jobId);
  if (subscribers === undefined) core.subscribers.set(jobId, new Set([peer]));
  else subscribers.add(peer);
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
  const found: string[] = [];
  const unknown: string[] = [];
  const settled: Job[] = [];
  const suspended: Job[] = [];
  for (const id of new Set(request.job_ids)) {
    const job = findJob(core, id);
    if (job === null || job === 'expired' || !mayAccess(core, peer, job)) unknown.push(id);
    else {
      found.push(id);
      if (isFinal(job.state)) settled.push(job);
      else watchJob(core, peer, id);
      if (typeof job.suspension?.since === 'number') suspended.push(job);
    }
  }
  const fields = `,"job_ids":${JSON.stringify(found)},"unknown":${JSON.stringify(unknown)}`;
  reply(core, peer, 'watching', request.request_id, fields);
  for (const job of settled) sendOutcome(core, peer, job);
  // Repeat a suspended job's last progress, because it sends no more and a new watcher would not learn why.
  for (const { id, progress } of suspended) if (progress !== null) pushProgress(core, peer, id, progress.latest);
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

/** Sends a progress update that the rate limit has delayed, so that the job's outcome never overtakes it. */
export function flushProgress(core: Core, { id, progress }: Job): void {
  if (progress?.isWaiting !== true) return;
  progress.sentAt = core.now.mono;
  progress.isWaiting = false;
  for (const peer of core.subscribers.get(id) ?? []) pushProgress(core, peer, id, progress.latest);
}
