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
 * Returns why a coordinator makes no progress, or undefined if nothing blocks it. While it does work of its own
 * (`isBusy`), that is the reason why this work waits. Otherwise it is the reason why its next part waits, unless one of
 * its parts is running.
 */
export function coordinatorWait(core: Core, { job, isBusy }: Execution): WaitingView | undefined {
  if (isBusy) return waitingView(core, job);
  // Give no reason while a round of dispatching is pending, because that round may start the next part.
  if (core.dispatchWanted || (core.executing.get(partsQueue(job.id)) ?? 0) > 0) return undefined;
  const part = nextPart(core, job);
  return part && waitingView(core, part);
}
