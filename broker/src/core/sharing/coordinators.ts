/**
 * A running job that only waits for other jobs gives up its slot, its resources and its place in the queue. Otherwise
 * those jobs could wait for it in turn. After a restart it stays without resources, and the executor repeats
 * the mark with its progress.
 */
import { partsQueue } from '@reelhost/protocol';
import { releaseHold } from '../jobs/holds.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/** Lasts until the execution ends. While it is busy, no whole-host job starts. */
export function coordinate(core: Core, execution: Execution, isBusy: boolean): void {
  core.dispatchWanted ||= execution.isBusy && !isBusy;
  execution.isBusy = isBusy;
  if (core.coordinators.has(execution) || execution.session !== null) return;
  core.coordinators.add(execution);
  releaseHold(core, execution.executionId);
  execution.terms = { ...execution.terms, needs: null, units: undefined, hasCoordinated: true };
  // Its parts do the work that could crash an executor, and each has its own count.
  execution.job.interruptions = 0;
  core.records.jobs.add(execution.job);
  core.dispatchWanted = true;
}

export function idleCoordinators(core: Core): number {
  return [...core.coordinators].filter(({ isBusy }) => !isBusy).length;
}

export function takenSlots(core: Core, peer: Peer): number {
  let taken = peer.inFlight;
  for (const { connection } of core.coordinators) if (connection === peer) taken--;
  return taken;
}

export function freeSlots(core: Core, peer: Peer): number {
  return peer.maxConcurrency - takenSlots(core, peer);
}

export function takenQueueSlots(core: Core, queue: string): number {
  let taken = core.executing.get(queue) ?? 0;
  for (const { job, phase } of core.coordinators) if (phase !== 'detached' && job.definition.queue === queue) taken--;
  for (const { turnIn } of core.holds.values()) if (turnIn === queue) taken++;
  return taken;
}

/** A part of a job that is due and has not started. */
export function nextPart(core: Core, whole: Job): Job | undefined {
  const queue = partsQueue(whole.id);
  for (const lanes of core.lanes.tasks.values()) {
    for (const lane of lanes) {
      const part = lane.jobs.items[0]?.definition.queue === queue ? core.lanes.peek(lane) : undefined;
      if (part !== undefined) return part;
    }
  }
  return undefined;
}
