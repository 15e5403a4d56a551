/**
 * Tracks coordinators, which are running jobs that only wait for other jobs. A coordinator releases its executor slot,
 * its resources and its queue slot, because the other jobs could otherwise deadlock with it. After a restart of the
 * broker it stays without resources, and its executor repeats `coordinating` in its progress updates.
 */
import { partsQueue } from '@reelhost/protocol';
import { releaseHold } from '../jobs/holds.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/**
 * Makes an execution a coordinator for the rest of its run. `isBusy` says that it is also doing some work itself, which
 * keeps whole-host jobs from starting. A session's job never becomes a coordinator.
 */
export function coordinate(core: Core, execution: Execution, isBusy: boolean): void {
  core.dispatchWanted ||= execution.isBusy && !isBusy;
  execution.isBusy = isBusy;
  if (core.coordinators.has(execution) || execution.session !== null) return;
  core.coordinators.add(execution);
  releaseHold(core, execution.executionId);
  execution.terms = { ...execution.terms, needs: null, units: undefined, hasCoordinated: true };
  execution.job.lastUnits = undefined;
  // Reset the job's count of interruptions. Its parts do the work that could crash an executor, and each has its own
  // count.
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

/** Finds a part of `whole`, such as a chunk, that is due and has not started. */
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
