/**
 * Explains why a coordinator (see sharing/coordinators.ts) makes no progress. The broker adds the reason to each of the
 * coordinator's progress updates, so the coordinator need not request it.
 */
import { partsQueue, type WaitingView } from '@reelhost/protocol';
import type { Execution } from '../model/execution.js';
import { nextPart } from '../sharing/coordinators.js';
import type { Core } from '../state.js';
import { waitingView } from './waiting.js';

/**
 * Why a job that coordinates other jobs makes no progress. If it has work of its own (`isBusy`), returns what blocks
 * that work. Otherwise, if none of its parts runs, returns what blocks the next part.
 */
export function coordinatorWait(core: Core, { job, isBusy }: Execution): WaitingView | undefined {
  if (isBusy) return waitingView(core, job);
  // Before the dispatcher has run, a part that is about to start would seem to wait.
  if (core.dispatchWanted || (core.executing.get(partsQueue(job.id)) ?? 0) > 0) return undefined;
  const part = nextPart(core, job);
  return part && waitingView(core, part);
}
