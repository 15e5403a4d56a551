/**
 * Provides the helpers that all parts of the state machine share: storing jobs, sending messages and counting slots.
 */
import {
  type Fence,
  type RejectReason,
  type RunnerDraft,
  type Written,
  writeOutbound,
} from '@reelhost/reelbolt-protocol';
import { log, type StepContextOf } from '../../../core/step-context.js';
import { phaseOf } from './phase.js';
import { writeAssignment } from './records.js';
import { type Assignment, type BridgeState, HANDED_BACK, type OpenLink, type Terminal } from './state.js';

export { log };

export type StepContext = StepContextOf<BridgeState>;

/** Returns the fencing fields of a job's messages, by which the gateway rejects those of an old assignment. */
export function fenceOf({ epoch, token }: Assignment): Fence {
  return { leaseEpoch: epoch, jobToken: token };
}

/** Stores the job in memory, and journals its current state before any effect of this step. */
export function keepJob({ state, rows }: StepContext, job: Assignment): void {
  state.jobs.set(job.jobId, job);
  rows.push({ id: job.jobId, validUntil: job.leaseUntil, text: writeAssignment(job) });
}

/** Removes the job from memory and journal. */
export function dropJob(context: StepContext, jobId: string): void {
  if (context.state.jobs.delete(jobId)) dropRow(context, jobId);
}

export function dropRow(context: StepContext, jobId: string): void {
  context.rows.push({ id: jobId, validUntil: 0, text: null });
}

/** The connection after `welcome`, or null. */
export function openLink(state: BridgeState): OpenLink | null {
  return state.link.phase === 'open' ? state.link : null;
}

/** A unique message id: the random UUID of this process with a counter in its last twelve digits. */
export function nextId({ state }: StepContext): string {
  state.messages += 1;
  return `${state.settings.instance.slice(0, 24)}${state.messages.toString(16).padStart(12, '0').slice(-12)}`;
}

/** Sends a message, unless it breaks the specification. Returns null if there is no connection. */
export function send(context: StepContext, draft: RunnerDraft): Written | null {
  const link = openLink(context.state);
  if (link === null) return null;
  const written = encode(context, link, draft);
  if (written.ok) sendText(context, link, written.text);
  return written;
}

/**
 * Serialises a message. Returns an error instead if the message breaks the specification or exceeds this gateway's size
 * limit.
 */
export function encode(context: StepContext, link: OpenLink, draft: RunnerDraft): Written {
  const written = writeOutbound(draft, 'runnerToGateway');
  if (written.ok && written.payloadBytes > link.maxPayloadBytes) {
    const detail = `payload: the gateway takes ${link.maxPayloadBytes} bytes`;
    return { ok: false, reason: 'payload_too_large', payloadBytes: written.payloadBytes, detail };
  }
  if (!written.ok) {
    log(context, 'error', 'message.refused', { type: draft.type, messageId: draft.id, detail: written.detail });
  }
  return written;
}

export function sendText(context: StepContext, link: OpenLink, text: string): void {
  link.seq += 1;
  context.effects.push({ kind: 'send', generation: context.state.generation, text });
}

export function sendTerminal(context: StepContext, job: Assignment, terminal: Terminal): void {
  const ids = { id: nextId(context), jobId: job.jobId, sessionId: job.session?.sessionId };
  const fence = fenceOf(job);
  if (terminal.type === 'complete') {
    send(context, { type: 'complete', ...ids, payload: { ...fence, outcome: terminal.outcome } });
  } else {
    const { failClass, message, retryable } = terminal;
    // The code `handed_back` is our extension, so any other gateway gets the specification's `shutting_down`.
    const isUnknown = terminal.code === HANDED_BACK && openLink(context.state)?.gatewayKind !== 'own';
    const code = isUnknown ? 'shutting_down' : terminal.code;
    send(context, { type: 'fail', ...ids, payload: { ...fence, class: failClass, code, message, retryable } });
  }
}

/**
 * Asks the broker to close a session, which stops its running op and removes its directory. The op has `graceMs` to
 * stop. If the session is already closing, the shorter grace period applies.
 */
export function tearDown(
  { state, now, effects }: StepContext,
  jobId: string,
  localId: string,
  graceMs: number,
  reason?: string,
): void {
  const known = state.teardowns.get(localId);
  if (known !== undefined && known.graceMs <= graceMs) return;
  state.teardowns.set(localId, {
    localId,
    jobId,
    graceMs,
    reason,
    tries: 0,
    retryAt: now + graceMs + TEARDOWN_RETRY_MS,
  });
  effects.push({ kind: 'closeSession', localId, graceMs, reason });
}

/** A request to close a session is repeated if the session has not closed this long after its grace period. */
export const TEARDOWN_RETRY_MS = 5_000;

/** Counts the slots in use. A closing session keeps its slot until its work has stopped or the bridge gives up. */
export function usedSlots(state: BridgeState): number {
  return state.offers.size + state.teardowns.size + heldSlots(state);
}

/** Slots in use by jobs, without those whose session is being closed. */
export function heldSlots(state: BridgeState): number {
  return [...state.jobs.values()].filter((job) => ['held', 'owed'].includes(phaseOf(state, job))).length;
}

/** Whether any relayed model request is waiting, running or still sending its response. */
export function hasCalls({ relay }: BridgeState): boolean {
  return relay !== null && relay.calls.size > 0;
}

export type Refusal = { readonly reason: RejectReason; readonly message: string };

/** Returns why the host rejects all jobs now, or null. */
export function stopReasonOf(state: BridgeState): Refusal | null {
  const link = openLink(state);
  if (state.drain !== null) return { reason: 'shutting_down', message: 'this runner is shutting down' };
  if (link?.gatewayDrains === true) return { reason: 'shutting_down', message: 'the gateway asked for a drain' };
  if (state.paused || state.isPausedByGateway) return { reason: 'paused_by_user', message: 'paused by the user' };
  if (link !== null && link.updateRequired !== null) {
    return { reason: 'capability_mismatch', message: `this runner is older than ${link.updateRequired}` };
  }
  if (state.lowSpace !== null) return { reason: 'busy', message: lowSpaceText(state.lowSpace) };
  if (state.broker !== 'ready') return { reason: 'busy', message: 'the local broker is not available' };
  if (state.isHostTaken) return { reason: 'busy', message: 'another job needs the whole host' };
  const isMoving = link?.successor != null && (!hasCalls(state) || link.successor.declared !== undefined);
  if (link?.drainSent === true || isMoving) return { reason: 'busy', message: 'this runner reconnects' };
  return null;
}

/** The free slots to declare in `ready` and heartbeats. The result is 0 while the host would reject every job. */
export function freeSlots(state: BridgeState): number {
  const isClosed = stopReasonOf(state) !== null || state.capabilities.jobTypes.length === 0;
  return isClosed ? 0 : Math.max(0, state.settings.slots - usedSlots(state));
}

/** Why the bridge takes no new work while the disk is nearly full. */
export function lowSpaceText(freeBytes: number): string {
  return `only ${freeBytes} bytes are free on the disk of the state directory`;
}

/** Whether any job has a valid lease, and so could be resumed on another connection. */
export function holdsLease(state: BridgeState, now: number): boolean {
  for (const job of state.jobs.values()) if (job.leaseUntil > now) return true;
  return false;
}
