/**
 * Lists the jobs whose executor is starting or disconnected, and the work that is still stopping. Neither appears in
 * the job list of any connected executor, so a supervisor could otherwise mistake the host for idle.
 */
import type { StatsView } from '@reelhost/protocol/internal';
import { type Execution, isRepeatable } from '../model/execution.js';
import type { Core } from '../state.js';
import { isRepeatableWithWaiters } from './nested-waits.js';

type HeldSlot = NonNullable<StatsView['held_slots']>[number];

export function heldSlots(core: Core): HeldSlot[] {
  const slots: HeldSlot[] = [];
  for (const [job, peer] of core.lanes.reserved) {
    if (!job.isReserved) continue;
    const { task } = job.definition;
    const idempotent = peer.tasks.get(task)?.idempotent === true;
    const repeatable = isRepeatableWithWaiters(core, { job, session: null, idempotent, extension: true });
    slots.push({ job_id: job.id, task, executor: peer.name ?? peer.runtimeId, repeatable, reason: 'starting' });
  }
  for (const execution of core.executions.values()) {
    if (core.coordinators.has(execution)) continue;
    if (execution.phase === 'detached') slots.push(slotOf(execution, 'stopping'));
    else if (execution.connection === null) slots.push(slotOf(execution, 'away'));
  }
  return slots;
}

function slotOf(execution: Execution, reason: string): HeldSlot {
  const { job, terms, runtimeId } = execution;
  const executor = terms.name ?? runtimeId;
  return { job_id: job.id, task: job.definition.task, executor, repeatable: isRepeatable(execution), reason };
}
