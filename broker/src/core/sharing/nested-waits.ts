/**
 * What a stop must know about an independent job that a running script waits for, as with a plain `reelhost run`. If the
 * stop interrupted it first, the script would fail, because a stopping host does not start it again.
 */
import { wholeOfQueue } from '@reelhost/protocol';
import { executionOf } from '../jobs/executions.js';
import { type Execution, isRepeatable } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Core } from '../state.js';

/** The executions whose programs wait for a job, or for the job that it is a part of. None for a step. */
export function waitersOf(core: Core, job: Job): Execution[] {
  const whole = core.jobs.get(wholeOfQueue(job.definition.queue) ?? '') ?? job;
  if (job.step !== null || whole.step !== null || job.foreign === 'submitted') return [];
  return [...(core.subscribers.get(whole.id) ?? [])].flatMap(({ withinJob, isForeign }) => {
    const outer = isForeign ? undefined : core.jobs.get(withinJob ?? '');
    const waiter = outer === undefined ? null : executionOf(core, outer);
    return waiter?.phase === 'running' ? [waiter] : [];
  });
}

/** Such a part, for example a chunk, still starts while the host stops. */
export function isAwaitedPart(core: Core, job: Job): boolean {
  return wholeOfQueue(job.definition.queue) !== undefined && waitersOf(core, job).length > 0;
}

/** Whether it, and each job that waits for it, would run again after a graceful interruption. */
export function isRepeatableWithWaiters(core: Core, run: Parameters<typeof isRepeatable>[0]): boolean {
  const runs = new Set([run]);
  for (const { job } of runs) for (const waiter of waitersOf(core, job)) runs.add(waiter);
  return [...runs].every(isRepeatable);
}
