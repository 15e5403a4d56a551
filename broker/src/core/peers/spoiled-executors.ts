/**
 * Notices an executor's process that a job has left in a bad state, as a CUDA error does. Such a process gets no new
 * job from that moment, because it could fail the whole queue before its supervisor has reacted. The supervisor finds
 * it in `stats`, and replaces it. Nothing here is stored, so a restarted broker counts afresh.
 */
import type { FailureReport } from '@reelhost/protocol';
import type { StatsView } from '@reelhost/protocol/internal';
import type { Execution } from '../model/execution.js';
import type { Peer, Spoilage } from '../model/peer.js';
import { registryChanged } from '../sharing/registry.js';
import type { Core } from '../state.js';

/** How many different jobs must end with an unhandled exception, without a success between them. */
const SPOILED_AFTER_JOBS = 3;
/** How long `stats` still shows a replacement after the executor has recovered. */
const SHOWN_FOR_MS = 3_600_000;
/** These errors say nothing about the process, even if an executor sends a stack trace with them. */
const EXPECTED_ERRORS = ['cancelled', 'timeout', 'command_failed', 'invalid_args'];

/**
 * Counts a failed attempt. Returns true if the job should get its attempt back, because it was sent in advance and then
 * failed in a process that is already known to be spoiled. Only idempotent jobs are sent in advance.
 */
export function countFailure(core: Core, peer: Peer, execution: Execution, report: FailureReport): boolean {
  const { name, unhandledJobs } = peer;
  if (name === null || peer.rules.replaces_spoiled !== true || !isUnhandled(execution, report)) return false;
  if (peer.isSpoiled) return execution.isPrefetched && !execution.terms.hasOutcome;
  if (unhandledJobs.size < SPOILED_AFTER_JOBS) unhandledJobs.add(execution.job.id);
  // A process that is about to stop anyway must not use up the one replacement.
  if (unhandledJobs.size < SPOILED_AFTER_JOBS || core.policy.draining || peer.rules.draining === true) return false;
  const state = nextState(core, peer, core.spoilage.get(name));
  core.spoilage.set(name, { state, at: core.now.wall, jobId: execution.job.id });
  peer.isSpoiled = state === 'replaced';
  if (peer.isSpoiled) registryChanged(core);
  return false;
}

/** An SDK sends a stack trace only for an error that the handler did not raise on purpose. */
function isUnhandled({ phase }: Execution, { type = '', traceback }: FailureReport): boolean {
  return phase === 'running' && Boolean(traceback) && !EXPECTED_ERRORS.includes(type);
}

function nextState(core: Core, peer: Peer, before: Spoilage | undefined): Spoilage['state'] {
  if (before?.state === 'replaced' || before?.state === 'failing') return 'failing';
  const holdsSession = [...core.sessions.values()].some(
    ({ state, runtimeId, runtimeIdentity }) =>
      state === 'open' && runtimeId === peer.runtimeId && runtimeIdentity === peer.identity,
  );
  return holdsSession ? 'in_session' : 'replaced';
}

/** Ends a series of failures, and allows another replacement. A last success of the spoiled process does not. */
export function countSuccess(core: Core, peer: Peer): void {
  if (peer.name === null || peer.rules.replaces_spoiled !== true || peer.isSpoiled) return;
  if (peer.unhandledJobs.size > 0) peer.unhandledJobs.clear();
  const spoilage = core.spoilage.get(peer.name);
  if (spoilage?.state === 'replaced') core.spoilage.set(peer.name, { ...spoilage, state: 'recovered' });
  else if (spoilage?.state !== 'recovered') core.spoilage.delete(peer.name);
}

/**
 * Call it when the supervisor reports an executor's exit. A connection of that name which is still open belongs to
 * another process, which nobody will replace, so it must get jobs again.
 */
export function endSpoiledProcess(core: Core, name: string): void {
  if (core.spoilage.get(name)?.state === 'in_session') core.spoilage.delete(name);
  for (const peer of core.peers.values()) {
    if (peer.name !== name || !peer.isSpoiled) continue;
    peer.isSpoiled = false;
    core.dispatchWanted = true;
  }
}

export function spoiledView(core: Core): NonNullable<StatsView['spoiled']> {
  return [...core.spoilage].flatMap(([executor, { state, at, jobId }]) => {
    if (!core.policy.executors.has(executor) || (state === 'recovered' && core.now.wall > at + SHOWN_FOR_MS)) return [];
    const isPending = [...core.peers.values()].some(({ name, isSpoiled }) => isSpoiled && name === executor);
    return { executor, state: isPending ? 'replacing' : state, at, job_id: jobId };
  });
}
