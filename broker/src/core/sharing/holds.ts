/**
 * Decides when the resources of an execution are free: when its executor reports, comes back without the work, or is
 * dead. A cancel, a timeout, a lost connection and a restart of the broker prove none of these.
 *
 * An execution without resources has a hold only as a leftover, because a whole-host job must wait for it too.
 */
import type { ResumeEntry } from '@reelhost/protocol';
import type { Execution } from '../model/execution.js';
import { Hold } from '../model/hold.js';
import { reservationOf } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { after, type Core, log } from '../state.js';

const LOOK_MS = 200;

export function takeHold(core: Core, execution: Execution): Hold {
  const { executionId, job } = execution;
  const hold =
    core.holds.get(executionId) ?? new Hold(execution, job.id, job.definition.task, job.definition.timeoutMs);
  core.holds.set(executionId, hold);
  return hold;
}

/** The job goes on without this execution, whose work may still run. */
export function keepLeftover(core: Core, execution: Execution): Hold {
  const hold = takeHold(core, execution);
  hold.isLeftover = true;
  core.records.holds.set(execution.executionId, hold);
  return hold;
}

export function releaseHold(core: Core, executionId: string): void {
  const hold = core.holds.get(executionId);
  if (hold === undefined) return;
  hold.timer?.cancel();
  if (hold.connection !== null) hold.connection.inFlight--;
  if (hold.isLeftover) core.records.holds.set(executionId, null);
  core.holds.delete(executionId);
  core.dispatchWanted = true;
}

/** Watches a leftover whose executor is away. The wait is bounded, because a process id may mean another process. */
export function awaitEnd(core: Core, hold: Hold): void {
  const { executionId, runtimeId, pid, extension, startedAt, terms } = hold.run;
  hold.connection = null;
  if (terms.needs === null && !extension) return releaseHold(core, executionId);
  const elapsedMs = Math.max(0, core.now.wall - startedAt);
  const leftMs = terms.needs === null || pid === null ? 0 : Math.max(0, hold.timeoutMs - elapsedMs);
  const until = core.now.mono + leftMs + core.settings.resumeWindowMs;
  const isReplaced = pid !== null && terms.mark !== null && core.world.processMark(pid) !== terms.mark;
  const look = (): void => {
    const isDead = isReplaced || (pid !== null && !core.world.isProcessAlive(pid));
    if (isDead && (!terms.outlives || hasSuccessor(core, hold))) return releaseHold(core, executionId);
    if (core.now.mono < until) {
      hold.timer = after(core, LOOK_MS, look);
      return;
    }
    if (terms.needs !== null) log(core, 'warn', 'hold.expired', { jobId: hold.jobId, runtimeId, peerPid: pid });
    releaseHold(core, executionId);
  };
  look();
}

/** An executor whose work outlives it removes the remains of its predecessor before it registers the task. */
function hasSuccessor(core: Core, { task, run }: Hold): boolean {
  const since = core.now.mono - (core.now.wall - run.startedAt);
  return [...core.peers.values()].some((peer) => peer.tasks.has(task) && peer.connectedAt > since);
}

/**
 * An executor is back. It owes a report for each holder of resources that it still runs, because it would not report
 * the end of unwanted work. Other leftovers that still run expire by themselves.
 */
export function reviewLeftovers(core: Core, peer: Peer, entries: readonly ResumeEntry[]): void {
  for (const [id, hold] of core.holds) {
    const { runtimeId, pid, terms } = hold.run;
    if (core.executions.has(id) || runtimeId !== peer.runtimeId || pid !== peer.pid) continue;
    const entry = entries.find((each) => each.execution_id === id && each.reservation_id === reservationOf(id));
    if (entry?.state !== 'running') {
      if (entry !== undefined || hold.connection === null) releaseHold(core, id);
    } else if (terms.needs !== null) {
      hold.timer?.cancel();
      if (hold.connection !== null) hold.connection.inFlight--;
      hold.connection = peer;
      peer.inFlight++;
    }
  }
}
