/** The time limit of an execution. */

import { stopExecution } from '../jobs/executions.js';
import type { Execution } from '../model/execution.js';
import { setHeld, usedMs } from '../model/run-clock.js';
import { timeoutOf } from '../model/run-limit.js';
import { after, type Core, hostTime, log, loggedIds } from '../state.js';
import { abortSteps, afterTimeout, applyTransition, stepInterruption } from './settlement.js';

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
  if (!isHeld) limitTime(core, execution, Math.max(0, timeoutOf(execution) - usedMs(execution.clock, now)));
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
    timeoutMs: timeoutOf(execution),
  });
  applyTransition(core, job, afterTimeout(core, execution));
}
