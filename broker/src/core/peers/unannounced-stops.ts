/**
 * Limits how often a queued command or a `[[task]]` runs again after a stop of its executor that `up` has not announced.
 * The job itself may be the cause, as with `kill $PPID`.
 *
 * A shutdown that reaches the executor first looks the same, and must never fail a job. So the count is kept in memory
 * only, and a job that has reached the limit fails only when its executor is back, which shows that the host goes on.
 */
import { applyTransition, brokerError } from '../dispatch/settlement.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

const MAX_UNANNOUNCED_STOPS = 3;

/** Call it when an executor reports `interrupted`, before the execution ends. */
export function countUnannouncedStop(core: Core, { job, terms, phase }: Execution): void {
  if (terms.excused || phase !== 'running' || terms.name !== taskExecutorOf(job)) return;
  job.unannouncedStops++;
  if (job.unannouncedStops >= MAX_UNANNOUNCED_STOPS) core.stoppedTooOften.add(job);
}

/** Call it when an executor has registered its tasks, before it gets a job. */
export function failStoppedTooOften(core: Core, { name }: Peer): void {
  for (const job of core.stoppedTooOften) {
    if (name !== taskExecutorOf(job)) continue;
    core.stoppedTooOften.delete(job);
    if (job.state !== 'available') continue;
    const what = `its executor was stopped ${job.unannouncedStops} times by a signal that did not come from reelhost`;
    const advice = 'check whether a job signals its parent process, or the host runs out of memory';
    // Its last run counts as an attempt after all.
    job.attempt++;
    applyTransition(core, job, { to: 'discarded', error: brokerError('interrupted_too_often', `${what}; ${advice}`) });
  }
}

function taskExecutorOf({ definition }: Job): string {
  return `task:${definition.task}`;
}
