/**
 * Manages an assignment's session at the broker, which opens at the first op. When the broker reconnects, the bridge
 * repeats every effect that may have been lost.
 */
import { sessionTaskKey, writeSessionOrder } from '@reelhost/protocol';
import type { SessionRef, WorkEvent } from '../../../core/work.js';
import { answer, problem } from './answers.js';
import { endJob, failure } from './endings.js';
import { namesOf } from './job-names.js';
import type { Assignment, RunningOp, Session } from './state.js';
import { keepJob, type StepContext } from './step-context.js';

/** How long the session of a finished job may take to close. */
export const CLOSE_GRACE_MS = 8_000;

/** Longest session id at the broker. */
const LOCAL_ID_LENGTH = 128;

/**
 * Converts the gateway's session id to one that is valid at the broker, which allows no colons and limits the length.
 * `suffix` makes the id differ from that of an earlier session.
 */
export function localIdOf(sessionId: string, suffix = ''): string {
  return sessionId.replaceAll(':', '_').slice(0, LOCAL_ID_LENGTH - suffix.length) + suffix;
}

type SessionRefused = Extract<WorkEvent, { kind: 'sessionRefused' }>;

export function openSession(context: StepContext, job: Assignment, localId: string): void {
  const { jobId, epoch, jobType } = job;
  const ref = { jobId, epoch, localId };
  context.effects.push({ kind: 'openSession', ref, task: sessionTaskKey(jobType), names: namesOf(job) });
}

export function enqueue(context: StepContext, job: Assignment, session: Session, op: RunningOp): void {
  const { jobId, epoch, jobType, specText, maxOutputBytes, idleTimeoutSec } = job;
  const { localId, dir } = session;
  const { opId, secrets, timeoutMs } = op;
  const argsText = writeSessionOrder({
    op: op.op,
    argsText: op.argsText,
    opId,
    jobId,
    ownGateway: op.mayRunTask,
    // A `maxOutputBytes` of 0 means that the assignment sets no limit.
    session: { id: localId, dir, specText, maxOutputBytes: maxOutputBytes || null, idleTimeoutSec },
  });
  const ref = { jobId, epoch, localId, opId };
  context.effects.push({ kind: 'enqueueOp', ref, task: sessionTaskKey(jobType), argsText, secrets, timeoutMs });
}

export function recall(context: StepContext, { jobId, epoch }: Assignment, { localId }: Session, opId: string): void {
  context.effects.push({ kind: 'recallOp', ref: { jobId, epoch, localId, opId } });
}

/** The broker opened the session, or found it open. */
export function sessionOpened(context: StepContext, ref: SessionRef, dir: string): void {
  const job = context.state.jobs.get(ref.jobId);
  if (job?.session?.localId !== ref.localId || job.epoch !== ref.epoch || job.ending !== null) return;
  const { session } = job;
  session.state = 'open';
  session.dir = dir;
  if (job.op !== null) enqueue(context, job, session, job.op);
  for (const { payload } of job.parked) recall(context, job, session, payload.opId);
}

export function sessionRefused(context: StepContext, { ref, why, message }: SessionRefused): void {
  const job = context.state.jobs.get(ref.jobId);
  if (job?.session?.localId !== ref.localId || job.epoch !== ref.epoch || job.ending !== null) return;
  if (why === 'full' && job.op !== null) {
    const { sessionId } = job.session;
    const requested = [job.op, ...job.parked.map((one) => one.payload)];
    job.op = null;
    job.parked = [];
    job.lastOpAt = context.now;
    for (const op of requested) answer(context, job, sessionId, op, problem('disk_full', message, true));
    return;
  }
  const second = localIdOf(job.session.sessionId, `.e${job.epoch}`);
  if (why === 'used' && job.session.localId !== second && job.session.state === 'opening') {
    job.session.localId = second;
    keepJob(context, job);
    return openSession(context, job, second);
  }
  loseSession(context, job, message);
}

/** Fails the running op and then the job, because the job's session at the broker is lost or cannot be opened. */
export function loseSession(context: StepContext, job: Assignment, message: string): void {
  endJob(context, job, failure('session_lost', message, true), { answerMs: CLOSE_GRACE_MS, killMs: 0 });
}

/**
 * After a reconnect to the broker, repeats each pending request to open a session or run an op. Both are idempotent.
 */
export function resubmit(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    if (job.ending !== null || job.session === null || job.op === null) continue;
    if (job.session.state === 'open') enqueue(context, job, job.session, job.op);
    else openSession(context, job, job.session.localId);
  }
}
