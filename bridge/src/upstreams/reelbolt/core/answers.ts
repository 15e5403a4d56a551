/**
 * Builds `op.response` and keeps it under the payload limit. An error replaces an answer that is too large. What the
 * gateway once refused as too large is never sent again.
 */
import { MAX_PAYLOAD_BYTES, type OpError, RawJson } from '@reelhost/reelbolt-protocol';
import type { OpOutcome } from '../../../core/work.js';
import type { Assignment } from './state.js';
import { fenceOf, keepJob, log, nextId, openLink, send, type Turn } from './turn.js';

/** Longest code and longest text of an error, in characters. */
const CODE_LENGTH = 256;
const TEXT_LENGTH = 4_096;
/** For these ops an answer that is too large means that the file is too large. */
const READING_OPS: ReadonlySet<string> = new Set(['read', 'readFile']);

type Failure = Extract<OpOutcome, { ok: false }>;

export function problem(code: string, message: string, retryable: boolean): Failure {
  return { ok: false, code, message, retryable };
}

export function tooLarge(op: string): Failure {
  return READING_OPS.has(op)
    ? problem('file_too_large', 'the content does not fit into one message; publish it instead', false)
    : problem('output_too_large', 'the result does not fit into one message', false);
}

/**
 * Answers an op of the gateway's session. An error replaces an answer over the payload limit. Returns false when there
 * is no connection.
 */
export function answer(
  turn: Turn,
  job: Assignment,
  sessionId: string,
  { opId, op }: { readonly opId: string; readonly op: string },
  outcome: OpOutcome,
): boolean {
  const link = openLink(turn.state);
  if (link === null) return false;
  const id = nextId(turn);
  const write = (given: OpOutcome): ReturnType<typeof send> => {
    const payload = { ...fenceOf(job), opId, ...bodyOf(op, given) };
    return send(turn, { type: 'op.response', id, jobId: job.jobId, sessionId, payload });
  };
  let written = write(outcome);
  if (written !== null && !written.ok) {
    const isTooLarge = written.reason === 'payload_too_large';
    written = write(isTooLarge ? tooLarge(op) : problem('invalid_result', 'the answer cannot be sent', false));
  }
  if (written?.ok === true) {
    const bytes = Math.min(written.payloadBytes, MAX_PAYLOAD_BYTES);
    job.lastResponse = { seq: link.seq, messageId: id, opId, bytes };
  }
  return true;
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
  if (code === 'result_too_large') return errorOf(op, tooLarge(op));
  return {
    code: code.slice(0, CODE_LENGTH) || 'internal',
    message: message.slice(0, TEXT_LENGTH),
    retryable,
    ...(notStarted && { notStarted }),
  };
}

/** The gateway refused a message as too large. The largest answer that may have been it is never sent again. */
export function blameOversized(turn: Turn): void {
  const [worst] = [...turn.state.jobs.values()].sort(
    (a, b) => (b.lastResponse?.bytes ?? 0) - (a.lastResponse?.bytes ?? 0),
  );
  if (worst?.lastResponse == null) return log(turn, 'error', 'message.oversized', { messageId: null });
  const { messageId, opId, bytes } = worst.lastResponse;
  log(turn, 'error', 'message.oversized', { jobId: worst.jobId, messageId, opId, bytes });
  worst.oversized.push(opId);
  keepJob(turn, worst);
}
