/**
 * Limits how often a queued command or a `[[task]]` runs again after a stop of its executor that did not come from
 * `reelhost up`. The job itself may be the cause, as with `kill $PPID`.
 *
 * A shutdown whose signal reaches the executor before the rest of the host looks the same, and must never fail a job.
 * So the count is kept in memory only, and a job that has reached the limit fails only when its executor reconnects,
 * which shows that the host keeps running.
 */
import { applyTransition, brokerError } from '../dispatch/settlement.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

const MAX_UNANNOUNCED_STOPS = 3;

/**
 * Counts a stop of the job's executor that did not come from `reelhost up`. Call it on an `interrupted` report, before
 * the execution ends.
 */
export function countUnannouncedStop(core: Core, { job, terms, phase }: Execution): void {
  if (terms.excused || phase !== 'running' || terms.name !== taskExecutorOf(job)) return;
  job.unannouncedStops++;
  if (job.unannouncedStops >= MAX_UNANNOUNCED_STOPS) core.stoppedTooOften.add(job);
}

/**
 * Fails the jobs during which this executor was stopped {@link MAX_UNANNOUNCED_STOPS} times from outside reelhost. Call
 * it after `register_tasks`, before dispatch.
 */
export function failStoppedTooOften(core: Core, { name }: Peer): void {
  for (const job of core.stoppedTooOften) {
    if (name !== taskExecutorOf(job)) continue;
    core.stoppedTooOften.delete(job);
    if (job.state !== 'available') continue;
    const what = `its executor was stopped ${job.unannouncedStops} times by a signal that did not come from reelhost`;
    const advice = 'check whether a job signals its parent process, or the host runs out of memory';
    // The interrupted run was not counted as an attempt. Count it now, because it fails the job.
    job.attempt++;
    applyTransition(core, job, { to: 'discarded', error: brokerError('interrupted_too_often', `${what}; ${advice}`) });
  }
}

function taskExecutorOf({ definition }: Job): string {
  return `task:${definition.task}`;
}
