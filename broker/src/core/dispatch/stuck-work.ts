/**
 * Finds work that still runs although its job has timed out, was cancelled or has already reported its outcome. The
 * supervisor replaces the executor if such work exceeds the executor's time limit, and `health` reports such work if it
 * blocks other jobs. This file changes no state.
 */
import type { StatsView } from '@reelhost/protocol/internal';
import { isInResumeWindow } from '../jobs/executions.js';
import { remainingGraceMs } from '../jobs/holds.js';
import { type Hold, NO_JOB } from '../model/hold.js';
import type { Job, StoredExecution } from '../model/job.js';
import { mergeNeeds } from '../model/needs.js';
import { isOverdue } from '../model/run-limit.js';
import { serversOf } from '../sharing/servers.js';
import { type Core, hostTime, isDead } from '../state.js';
import { resourcesOfFirstStarts } from './first-starts.js';
import { stoppingDependency } from './placement.js';
import { waitingView } from './waiting.js';

type StuckWork = NonNullable<StatsView['stuck_work']>[number];

/** Work may take this long to stop before the jobs behind it count as blocked. */
const STOPS_WITHIN_MS = 60_000;

export function stuckWork(core: Core): StuckWork[] {
  const found: StuckWork[] = [];
  const add = (run: StoredExecution, job_id: string, task: string, leftover?: Hold): void => {
    const { executionId: execution_id, runtimeId, pid, terms } = run;
    const detached = leftover !== undefined;
    const stoppingMs = detached ? core.now.mono - (leftover.leftAt ?? core.startedAt) : 0;
    const blocking = detached && stoppingMs >= STOPS_WITHIN_MS && blocksJobs(core, leftover);
    const overdue = isOverdue(run, hostTime(core), stoppingMs);
    if ((overdue || blocking) && !isDead(core, pid, terms.mark))
      found.push({ job_id, execution_id, task, executor: terms.name ?? runtimeId, detached, overdue, blocking });
  };
  for (const run of core.executions.values()) {
    // Skip an execution whose report may still arrive. It may have finished in time while the broker was down.
    const awaitsReport = isInResumeWindow(core, run) || run.connection?.owed.includes(run.executionId) === true;
    if (run.phase !== 'detached' && !awaitsReport) add(run, run.job.id, run.job.definition.task);
  }
  for (const hold of core.holds.values()) {
    if (hold.isLeftover && !hold.awaitsSteps && hold.jobId !== NO_JOB && remainingGraceMs(core, hold) === 0)
      add(hold.run, hold.jobId, hold.task, hold);
  }
  return found;
}

function blocksJobs(core: Core, hold: Hold): boolean {
  for (const lane of [...core.lanes.tasks.values()].flatMap((lanes) => [...lanes])) {
    const head = core.lanes.peek(lane);
    if (head !== undefined && waitsBehind(core, head, hold)) return true;
  }
  return [...core.jobs.values()].some(
    (job) => job.state === 'scheduled' && job.blockers === 0 && stoppingDependency(core, job) === hold.jobId,
  );
}

function waitsBehind(core: Core, job: Job, { jobId, run }: Hold): boolean {
  const { reason, jobs = [], resources = [] } = waitingView(core, job) ?? {};
  if (reason === 'slot') return serversOf(core, job).some(({ runtimeId }) => runtimeId === run.runtimeId);
  // Count the executor's resources too, because a resident executor keeps them until this work has stopped.
  const held = mergeNeeds(run.terms.needs, core.policy.executors.get(run.terms.name ?? '')?.needs ?? null);
  // If the job has no executor, it may need a resident executor that has not registered its tasks yet. So treat the job
  // as waiting for the resources that such executors need in order to start.
  const wanted = reason === 'executor' ? resourcesOfFirstStarts(core) : resources;
  return jobs.includes(jobId) || wanted.some((name) => core.policy.drawsOn(held?.uses, name));
}
