/**
 * Answers `assign` with `accept` or `reject`, within 10 s or not at all. Reasons to reject are checked at once. Before
 * an accept, the broker must answer a probe, so that a host with a frozen broker takes no jobs. The job is committed
 * before `accept` is sent. An op that comes meanwhile runs after the `accept`, or is answered before the `reject`.
 */
import {
  ASSIGN_ANSWER_SEC,
  type Assign,
  DEFAULT_IDLE_TIMEOUT_SEC,
  type GatewayMessage,
  hostNameOf,
} from '@reelhost/reelbolt-protocol';
import { absentTaskOps } from './absent-tasks.js';
import { answer, problem } from './answers.js';
import { mismatchOf } from './capabilities.js';
import { isOwnGateway } from './gateway-kind.js';
import { confirmLease, LEASE_MS, loseJob } from './leases.js';
import { recordNoise } from './noise.js';
import { opRequested } from './ops.js';
import type { Assignment, Offer } from './state.js';
import {
  fenceOf,
  heldSlots,
  keepJob,
  log,
  openLink,
  type Refusal,
  type StepContext,
  send,
  stopReasonOf,
} from './step-context.js';

/**
 * How long the broker may take to answer the liveness probe before a job is accepted. This is well within the 10 s in
 * which an `assign` must be answered (specification: Job lifecycle, transition 3).
 */
const PROBE_MS = 6_000;
/** How long an offered job may wait for an earlier session to close and free a slot. It is then rejected as `busy`. */
const SLOT_MS = 8_500;
/** After this time the gateway treats an unanswered offer as rejected, so the bridge sends no answer. */
const ANSWER_MS = ASSIGN_ANSWER_SEC * 1_000;
const MAX_WORK_ID_LENGTH = 1_024;

type AssignMessage = Extract<GatewayMessage, { type: 'assign' }>;

/** Handles `assign`. Answers it at once, or stores it as an offer until the broker has answered a liveness probe. */
export function assigned(context: StepContext, message: AssignMessage): void {
  const { state, now } = context;
  const { jobId } = message;
  const payload = { ...message.payload, jobType: hostNameOf(message.payload.jobType) };
  const job = jobOf({ ...message, payload }, now, isOwnGateway(state));
  const held = state.jobs.get(jobId);
  const offered = state.offers.get(jobId);
  const known = held ?? offered?.job;
  if (known !== undefined && payload.leaseEpoch < known.epoch)
    return recordNoise(context, 'warn', 'assign.stale', { jobId, epoch: payload.leaseEpoch, held: known.epoch });
  if (held !== undefined && payload.leaseEpoch === held.epoch) {
    if (held.ending === null) accept(context, message.id, held);
    return;
  }
  if (offered !== undefined && payload.leaseEpoch === offered.job.epoch) return;
  if (held !== undefined) loseJob(context, held, 'replaced');
  state.offers.delete(jobId);
  if (now < (state.cancelledWork.get(job.workId ?? '') ?? now)) return rejectCancelled(context, message.id, job);
  const refusal = refusalOf(context, payload, known !== undefined);
  if (refusal !== null) return reject(context, message.id, job, refusal);
  const link = openLink(state);
  const required: unknown[] = [payload.requires['ops']].flat();
  // A task without an executor may still be assigned, because `blockedOps` can cross an `assign` in transit.
  if (link !== null && absentTaskOps(state).some((op) => required.includes(op))) {
    link.hasRejectedTask = true;
    return reject(context, message.id, job, { reason: 'busy', message: 'no executor serves the task now' });
  }
  if (job.epoch > 1) link?.reassigned.add(job);
  const seq = link?.seq ?? 0;
  state.offers.set(jobId, { assignId: message.id, seq, answerBy: now + PROBE_MS, isProven: false, firstOp: null, job });
  expectSlots(context, -1);
  context.effects.push({ kind: 'probeBroker', jobId, epoch: job.epoch });
}

export function probed(context: StepContext, jobId: string, epoch: number, alive: boolean): void {
  const offer = context.state.offers.get(jobId);
  if (offer === undefined || offer.job.epoch !== epoch) return;
  if (!alive) return decline(context, offer, { reason: 'busy', message: 'the local broker does not answer' });
  offer.isProven = true;
  offer.answerBy = offer.job.acceptedAt + SLOT_MS;
}

/**
 * Accepts each offered job once the broker has answered the liveness probe and a slot is free. The previous job's
 * session may still occupy the slot, because a gateway can assign the next job as soon as it reads `complete`.
 */
export function acceptProven(context: StepContext): void {
  const { offers, settings } = context.state;
  for (const offer of offers.values()) {
    if (!offer.isProven) continue;
    const { job } = offer;
    const refusal = stopReasonOf(context.state);
    if (refusal !== null) {
      decline(context, offer, refusal);
      continue;
    }
    const cleaned = [...context.state.teardowns.values()].filter((teardown) => teardown.jobId !== job.jobId);
    if (heldSlots(context.state) + cleaned.length >= settings.slots) continue;
    offers.delete(job.jobId);
    keepJob(context, job);
    accept(context, offer.assignId, job);
    const { jobId, epoch, jobType, display } = job;
    log(context, 'info', 'job.accepted', {
      jobId,
      epoch,
      jobType,
      ...(display?.jobName && { jobName: display.jobName }),
    });
    recountSlots(context, offer);
    if (offer.needsConfirmation === true) confirmLease(context, job);
    if (offer.firstOp !== null) opRequested(context, offer.firstOp);
  }
}

/** Rejects the offered jobs that have waited too long for the broker's reply or for a free slot. */
export function expireOffers(context: StepContext): void {
  for (const offer of context.state.offers.values()) {
    if (context.now < offer.answerBy) continue;
    const message = offer.isProven ? 'no free slot' : 'the local broker does not answer';
    decline(context, offer, { reason: 'busy', message });
  }
}

export function declineAll(context: StepContext, refusal: Refusal): void {
  for (const offer of context.state.offers.values()) decline(context, offer, refusal);
}

function decline(context: StepContext, offer: Offer, refusal: Refusal): void {
  const { job, assignId, firstOp } = offer;
  context.state.offers.delete(job.jobId);
  expectSlots(context, 1);
  recountSlots(context, offer);
  if (context.now >= job.acceptedAt + ANSWER_MS) {
    return log(context, 'warn', 'assign.late', { jobId: job.jobId, epoch: job.epoch });
  }
  if (firstOp !== null) {
    answer(context, job, firstOp.sessionId, firstOp.payload, problem('op_expired', refusal.message, false));
  }
  reject(context, assignId, job, refusal);
}

/**
 * Returns why the offer must be rejected, or null. `replaces` is true if the bridge already had this job under a lower
 * epoch. Such an offer is not rejected here for a lack of slots, but `acceptProven` still waits for a free one.
 */
function refusalOf(context: StepContext, payload: Assign, replaces: boolean): Refusal | null {
  const stop = stopReasonOf(context.state);
  if (stop !== null) return stop;
  const mismatch = mismatchOf(context.state.capabilities, payload);
  if (mismatch !== null) return mismatch;
  const isTaken = heldSlots(context.state) + context.state.offers.size >= context.state.settings.slots;
  return isTaken && !replaces ? { reason: 'busy', message: 'no free slot' } : null;
}

function accept(context: StepContext, assignId: string, job: Assignment): void {
  send(context, { type: 'accept', id: assignId, jobId: job.jobId, payload: fenceOf(job) });
  const link = openLink(context.state);
  if (link !== null) link.hasAcceptedSinceHeartbeat = true;
}

/**
 * Updates the bridge's copy of the gateway's count of free slots. The gateway subtracts one for an `assign` and adds
 * one for a `reject`, so neither needs a `ready`. Omitting the `ready` also keeps the gateway from offering a rejected
 * job again at once.
 */
function expectSlots(context: StepContext, change: number): void {
  const link = openLink(context.state);
  if (link !== null && link.announced !== null) link.announced = Math.max(0, link.announced + change);
}

/**
 * Makes the bridge declare its free slots again if it declared them while this offer was unanswered. That number
 * already left out the offer's slot, so the gateway has counted the offer twice.
 */
function recountSlots({ state }: StepContext, { seq }: Offer): void {
  const link = openLink(state);
  if (link !== null && link.announcedSeq > seq && link.announced !== 0) link.announced = null;
}

function rejectCancelled(context: StepContext, assignId: string, job: Assignment): void {
  reject(context, assignId, job, { reason: 'busy', message: "the host's owner has just cancelled this work" });
  // Declare the slot as free for other work. A gateway waits at least 15 s before it offers this job here again.
  const link = openLink(context.state);
  if (link !== null) link.announced = null;
}

function reject(context: StepContext, assignId: string, job: Assignment, refusal: Refusal): void {
  recordNoise(context, 'info', 'job.rejected', { jobId: job.jobId, epoch: job.epoch, reason: refusal.reason });
  send(context, { type: 'reject', id: assignId, jobId: job.jobId, payload: { ...fenceOf(job), ...refusal } });
}

function workIdOf({ display, spec }: Assign): string | undefined {
  const { executionId = display?.executionId, stepId } = spec;
  if (typeof executionId !== 'string') return undefined;
  return `${executionId}|${typeof stepId === 'string' ? stepId : ''}`.slice(0, MAX_WORK_ID_LENGTH);
}

function jobOf(message: AssignMessage, now: number, atOwnGateway: boolean): Assignment {
  const { payload } = message;
  return {
    jobId: message.jobId,
    epoch: payload.leaseEpoch,
    token: payload.jobToken,
    jobType: payload.jobType,
    timeoutSec: payload.timeoutSec,
    idleTimeoutSec: payload.limits.idleTimeoutSec ?? DEFAULT_IDLE_TIMEOUT_SEC,
    maxOutputBytes: payload.limits.maxOutputBytes ?? 0,
    specText: message.specText,
    display: payload.display,
    orgId: payload.orgId,
    workId: workIdOf(payload),
    atOwnGateway,
    acceptedAt: now,
    leaseUntil: now + LEASE_MS,
    lastOpAt: now,
    session: null,
    op: null,
    parked: [],
    ending: null,
    lastResponse: null,
    oversized: [],
  };
}
