/** Why a coordinator stands still. The broker adds it to each of its reports, so the coordinator need not ask. */
import { partsQueue, type WaitingView } from '@reelhost/protocol';
import type { Execution } from '../model/execution.js';
import { nextPart } from '../sharing/coordinators.js';
import type { Core } from '../state.js';
import { waitingView } from './waiting.js';

/** The obstacle of its own work if it is busy, else that of its next part while none runs. */
export function coordinatorWait(core: Core, { job, isBusy }: Execution): WaitingView | undefined {
  if (isBusy) return waitingView(core, job);
  // Before the dispatcher has run, a part that is about to start would seem to wait.
  if (core.dispatchWanted || (core.executing.get(partsQueue(job.id)) ?? 0) > 0) return undefined;
  const part = nextPart(core, job);
  return part && waitingView(core, part);
}
