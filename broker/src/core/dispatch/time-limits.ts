/** Starts, pauses and enforces the timeout of an execution. */

import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import { stopExecution } from '../jobs/executions.js';
import type { Execution } from '../model/execution.js';
import { setHeld, usedMs } from '../model/run-clock.js';
import { isProgramRun, timeoutOf } from '../model/run-limit.js';
import { after, type Core, hostTime, log, loggedIds } from '../state.js';
import { abortSteps, afterTimeout, applyTransition, stepInterruption } from './settlement.js';

/** Makes an execution time out `ms` from now. */
export function limitTime(core: Core, execution: Execution, ms: number): void {
  execution.timeLimit = after(core, ms, () => timeLimitOver(core, execution));
}

/** Pauses the timeout while the executor reports the work as `held`, and resumes it afterwards. */
export function holdTimeLimit(core: Core, execution: Execution, isHeld: boolean): void {
  if (execution.phase === 'running' && isHeld !== (execution.clock.heldAt !== null))
    renewTimeLimit(core, execution, isHeld);
}

/**
 * Restarts the timer with the rest of the timeout, or pauses it if `isHeld`. The journal keeps the time used so far.
 */
export function renewTimeLimit(core: Core, execution: Execution, isHeld: boolean): void {
  const { job, timeLimit } = execution;
  const now = hostTime(core);
  timeLimit?.cancel();
  execution.clock = setHeld(execution.clock, isHeld, now);
  core.records.jobs.add(job);
  if (!isHeld) limitTime(core, execution, Math.max(0, timeoutOf(execution) - usedMs(execution.clock, now)));
}

/** Stops an execution that has timed out. An executor that speaks `reelhost.1` gets a grace period for its report. */
function timeLimitOver(core: Core, execution: Execution): void {
  if (execution.phase === 'running') {
    execution.phase = 'stopping';
    stopExecution(core, execution, 'timeout');
    abortSteps(core, [...(execution.job.steps ?? [])], stepInterruption('its parent has timed out'));
    const saveMs = isProgramRun(execution.terms, execution.job.definition.task) ? SCRIPT_SAVE_MS : 0;
    if (execution.extension) return limitTime(core, execution, saveMs + core.settings.timeoutGraceMs);
  }
  const { job } = execution;
  log(core, 'warn', 'job.timeout', {
    ...loggedIds(core, job),
    task: job.definition.task,
    timeoutMs: timeoutOf(execution),
  });
  applyTransition(core, job, afterTimeout(core, execution));
}
