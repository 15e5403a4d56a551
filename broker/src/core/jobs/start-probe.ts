/**
 * Finds the executions that an executor without `reelhost.1` has dropped before their start. If Tay's Python client
 * reads `execute` and `cancel_execution` together, it cancels an async task before its first line, and sends nothing
 * about it.
 *
 * A timer cannot detect such a drop, because a blocked client may still start a synchronous task. So the broker sends a
 * ping, and a second one after the pong. The first pong can overtake a `started`, because the client answers the ping
 * before it runs its new tasks. The second pong cannot, because the client runs those tasks before it reads another
 * ping, and writes its messages in order.
 *
 * Other executors may omit `started`, or send it late. Once an executor has done so, the broker stops probing that
 * connection, and waits for the executor's report on each cancelled execution.
 */
import type { Execution } from '../model/execution.js';
import type { Peer } from '../model/peer.js';
import { after, type Core, push } from '../state.js';

/** How long after a cancel the broker waits for `started` or a report, before it pings the executor. */
const PROBE_AFTER_MS = 1000;
const PINGS = 2;

/**
 * Schedules pings that detect whether an executor has silently dropped a cancelled execution before starting it. Call
 * it after sending a cancel to an executor without the protocol extension `reelhost.1`.
 */
export function probeStart(core: Core, peer: Peer, executionId: string): void {
  after(core, PROBE_AFTER_MS, () => {
    const execution = findUnstarted(core, peer, executionId);
    if (execution?.pings === 0) ping(core, peer, execution);
  });
}

/** Handles a pong. Returns the execution if the pong proves that it will never start, and otherwise null. */
export function takePong(core: Core, peer: Peer, pingId: string): Execution | null {
  peer.owedPongs = Math.max(0, peer.owedPongs - 1);
  const execution = findUnstarted(core, peer, pingId.slice(0, pingId.lastIndexOf('/')));
  if (execution === null || execution.pings === 0 || pingId !== latestPingId(execution)) return null;
  if (execution.pings < PINGS) {
    ping(core, peer, execution);
    return null;
  }
  peer.lastDroppedId = execution.executionId;
  return execution;
}

/**
 * Stops probing an executor for dropped jobs if it reports an outcome without having sent `started`. The probe relies
 * on `started`, which Tay's client always sends first. Do not call this for a job that the executor has refused.
 */
export function noteReport(peer: Peer, { started }: Execution): void {
  peer.worksUnannounced ||= !started;
}

/**
 * Stops probing an executor for dropped jobs if it sends a message about the execution that the probe last found to be
 * dropped. That finding was wrong, so a missing `started` proves nothing for this executor.
 */
export function noteLateMessage(peer: Peer, executionId: string): void {
  peer.worksUnannounced ||= executionId === peer.lastDroppedId;
}

function findUnstarted(core: Core, peer: Peer, executionId: string): Execution | null {
  if (peer.worksUnannounced) return null;
  const execution = core.executions.get(executionId);
  return execution?.connection === peer && execution.phase === 'detached' && !execution.started ? execution : null;
}

function ping(core: Core, peer: Peer, execution: Execution): void {
  execution.pings++;
  peer.owedPongs++;
  push(core, peer, 'ping', `,"ping_id":"${latestPingId(execution)}"`);
}

function latestPingId({ executionId, pings }: Execution): string {
  return `${executionId}/${pings}`;
}
