/** Stopping: the `cancel` request and time limits. The job's end is durable before the executor is asked to stop. */
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { isFinal } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { setHeld, usedMs } from '../model/run-clock.js';
import { after, type Core, hostTime, log, loggedIds, type RequestOf, refuse, reply } from '../state.js';
import { hasEnded, runsNow, stopExecution } from './executions.js';
import { jobText } from './job-view.js';
import { markForeign } from './ownership.js';
import { abort, abortSteps, afterTimeout, conclude, stepInterruption } from './settlement.js';
import { executionsWithin } from './step-records.js';

/** Handles `cancel`. A second cancel of the same job succeeds too. */
export function cancelJob(core: Core, peer: Peer, request: RequestOf<'cancel'>): void {
  const { job_id: id, wait_ms: waitMs, request_id: requestId } = request;
  const job = findJob(core, id);
  if (job === null) return refuse(core, peer, request, 'not_found', `there is no job ${id}`);
  if (job === 'expired') return refuse(core, peer, request, 'cancel_rejected', 'the job is finished');
  if (job.state === 'completed' || job.state === 'discarded') {
    return refuse(core, peer, request, 'cancel_rejected', `the job is ${job.state}`);
  }
  if (request.if_waiting === true && runsNow(core, job)) {
    return refuse(core, peer, request, 'cancel_rejected', 'the job is running', ',"reason":"running"');
  }
  const executions = executionsWithin(core, job);
  let isStopped = !executions.some((execution) => execution.connection === null && !hasEnded(core, execution));
  if (!isFinal(job.state)) {
    // The moment of a cancel decides where the output ends.
    if (peer.isForeign) markForeign(core, job, 'cancelled');
    abort(core, job);
  }
  // Plain Tay does not know `stopped`.
  const answer = (): void => {
    const more = peer.extension ? `,"stopped":${isStopped && running.size === 0}` : '';
    const fields = `,"status":"${job.state}","job":${jobText(core, peer, job, false)}${more}`;
    reply(core, peer, 'cancelled', requestId, fields);
  };
  const running = new Set(executions.filter(({ executionId }) => core.executions.has(executionId)));
  if (running.size === 0 || waitMs === 0) return answer();
  const onEnd = (execution: Execution, stopped: boolean): void => {
    isStopped &&= stopped;
    running.delete(execution);
    if (running.size > 0) return;
    timer.cancel();
    answer();
  };
  const timer = after(core, waitMs, () => {
    for (const { cancels } of running) cancels.delete(onEnd);
    answer();
  });
  peer.outstanding.add(requestId);
  for (const { cancels } of running) cancels.add(onEnd);
}

/** Gives an execution `ms` from now on. */
export function limitTime(core: Core, execution: Execution, ms: number): void {
  execution.timeLimit = after(core, ms, () => timeLimitOver(core, execution));
}

/** Stops the time limit while the work stands still, and lets it go on afterwards. */
export function holdTimeLimit(core: Core, execution: Execution, isHeld: boolean): void {
  if (execution.phase === 'running' && isHeld !== (execution.clock.heldAt !== null))
    renewTimeLimit(core, execution, isHeld);
}

/** Gives an execution the rest of its timeout, now or after a hold. The journal keeps what it has used. */
export function renewTimeLimit(core: Core, execution: Execution, isHeld: boolean): void {
  const { job, timeLimit } = execution;
  const now = hostTime(core);
  timeLimit?.cancel();
  execution.clock = setHeld(execution.clock, isHeld, now);
  core.records.jobs.add(job);
  if (!isHeld) limitTime(core, execution, Math.max(0, job.definition.timeoutMs - usedMs(execution.clock, now)));
}

/** Asks the executor of an overdue run to stop. One with the extension may still report for a while. */
function timeLimitOver(core: Core, execution: Execution): void {
  if (execution.phase === 'running') {
    execution.phase = 'stopping';
    stopExecution(core, execution, 'timeout');
    abortSteps(core, [...(execution.job.steps ?? [])], stepInterruption('its parent has timed out'));
    if (execution.extension) return limitTime(core, execution, core.settings.timeoutGraceMs);
  }
  const { job } = execution;
  log(core, 'warn', 'job.timeout', {
    ...loggedIds(core, job),
    task: job.definition.task,
    timeoutMs: job.definition.timeoutMs,
  });
  conclude(core, job, afterTimeout(core, job));
}
