/**
 * Builds `op.response` and keeps it under the payload limit. An error replaces an answer that is too large. An answer
 * that the gateway has rejected as too large is never sent again.
 */
import { type OpError, RawJson, type Written } from '@reelhost/reelbolt-protocol';
import { cannotCross, slowLineText } from '@reelhost/reelbolt-protocol/internal';
import type { OpOutcome } from '../../../core/work.js';
import { LEASE_MS } from './leases.js';
import type { Answer, Assignment, OpenLink } from './state.js';
import { encode, fenceOf, keepJob, log, nextId, openLink, type StepContext, sendText } from './step-context.js';

/** Longest code and longest text of an error, in characters. */
const CODE_LENGTH = 256;
const TEXT_LENGTH = 4_096;
/** The ops that return a file's content. If their answer is too large, the error is `file_too_large`. */
const READING_OPS: ReadonlySet<string> = new Set(['read', 'readFile']);

type Failure = Extract<OpOutcome, { ok: false }>;

export function problem(code: string, message: string, retryable: boolean): Failure {
  return { ok: false, code, message, retryable };
}

export function tooLarge(op: string, sizes?: string): Failure {
  const text = `does not fit into one message${sizes ? ` (${sizes})` : ''}`;
  return READING_OPS.has(op)
    ? problem('file_too_large', `the content ${text}; publish it instead`, false)
    : problem('output_too_large', `the result ${text}`, false);
}

/**
 * Answers an op of the gateway's session. An error replaces an answer over the payload limit. A large answer waits in
 * the send queue (pacing.ts). Returns false when there is no connection.
 */
export function answer(
  context: StepContext,
  job: Assignment,
  sessionId: string,
  { opId, op }: { readonly opId: string; readonly op: string },
  outcome: OpOutcome,
): boolean {
  const link = openLink(context.state);
  if (link === null) return false;
  const id = nextId(context);
  const write = (given: OpOutcome): Written => {
    const payload = { ...fenceOf(job), opId, ...bodyOf(op, given) };
    return encode(context, link, { type: 'op.response', id, jobId: job.jobId, sessionId, payload });
  };
  let written = write(tooSlow(context, job, opId, op) ?? outcome);
  if (!written.ok && written.reason === 'payload_too_large') {
    const sizes = `the answer has at least ${written.payloadBytes} bytes, and the limit is ${link.maxPayloadBytes}`;
    written = write(tooLarge(op, sizes));
  } else if (!written.ok) written = write(problem('invalid_result', 'the answer cannot be sent', false));
  if (!written.ok) return true;
  // A small answer of an ending job may overtake the queued answers of other jobs, because it must arrive before the
  // job's `fail`. That is safe, because such an answer triggers no further request (see `noteRequest` in pacing.ts).
  const keepsTurn = job.ending === null && link.unpacedJobs.has(job);
  const message: Answer = { job, opId, messageId: id, text: written.text, bytes: written.payloadBytes, keepsTurn };
  // A successful `close` ends the job, so the job's queued answers are no longer needed.
  const isLast = op === 'close' && outcome.ok;
  if (isLast) link.answers.withdraw((waiting) => waiting.job === job);
  if (isLast || !link.answers.defer(message)) writeAnswer(context, link, message);
  return true;
}

export function writeAnswer(context: StepContext, link: OpenLink, { job, opId, messageId, text, bytes }: Answer): void {
  sendText(context, link, text);
  job.lastResponse = { seq: link.seq, messageId, opId, bytes };
}

/** Returns an error if earlier tries have shown that the connection is too slow for this op's answer, else null. */
function tooSlow(context: StepContext, { jobId, interrupted }: Assignment, opId: string, op: string): Failure | null {
  if (interrupted?.opId !== opId || !cannotCross(interrupted.lostMs, LEASE_MS)) return null;
  const message = slowLineText('answer', interrupted.bytes, LEASE_MS);
  log(context, 'error', 'answer.abandoned', { jobId, opId, reason: message });
  return { ...tooLarge(op), message };
}

type Body = { readonly ok: true; readonly result: RawJson } | { readonly ok: false; readonly error: OpError };

function bodyOf(op: string, outcome: OpOutcome): Body {
  if (!outcome.ok) return { ok: false, error: errorOf(op, outcome) };
  if (outcome.resultText.trimStart()[0] === '{') return { ok: true, result: new RawJson(outcome.resultText) };
  return bodyOf(op, problem('invalid_result', 'the result is not an object', false));
}

function errorOf(op: string, { code, message, retryable, notStarted }: Failure): OpError {
  if (code === 'job_expired' || code === 'session_closed' || code === 'session_not_found') {
    return { code: 'op_expired', message: 'the result of this op is not kept any more', retryable: false };
  }
  if (code === 'session_busy') return { code: 'op_in_flight', message: 'another op still runs', retryable: true };
  if (code === 'result_too_large') return errorOf(op, tooLarge(op, message));
  return {
    code: code.slice(0, CODE_LENGTH) || 'internal',
    message: message.slice(0, TEXT_LENGTH),
    retryable,
    ...(notStarted && { notStarted }),
  };
}

/**
 * Handles close code 1009 (message too big). The largest `op.response` that the gateway has not confirmed is assumed to
 * be the cause, and is never sent again.
 */
export function blameOversized(context: StepContext): void {
  const [worst] = [...context.state.jobs.values()].sort(
    (a, b) => (b.lastResponse?.bytes ?? 0) - (a.lastResponse?.bytes ?? 0),
  );
  if (worst?.lastResponse == null) return log(context, 'error', 'message.oversized', { messageId: null });
  const { messageId, opId, bytes } = worst.lastResponse;
  log(context, 'error', 'message.oversized', { jobId: worst.jobId, messageId, opId, bytes });
  worst.oversized.push(opId);
  keepJob(context, worst);
}
