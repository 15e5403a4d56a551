/**
 * Builds the log line of an op that has ended, which says what failed and why. An op whose program failed is a normal
 * result for the gateway, but a warning for the operator.
 */
import { lastErrorLine } from '@reelhost/daemon/log/last-error-line';

/** The maximum length of the failure reason in a log line, in characters. */
const MAX_REASON = 300;

/** How an op ended: with its result, or with what it threw. */
export type OpOutcome = { readonly result: Readonly<Record<string, unknown>> } | { readonly error: unknown };

/**
 * Returns the level and the fields of the log line for an op that has ended. The field `jobId` is the gateway's job id
 * if the op's request (`order`) has one, so that one search finds the job in every log.
 */
export function settledLine(
  order: Readonly<Record<string, unknown>>,
  job: { readonly jobId: string; readonly sessionId?: string; readonly task: string },
  outcome: OpOutcome,
): { readonly level: 'info' | 'warn'; readonly fields: Readonly<Record<string, unknown>> } {
  const fields = {
    op: short(order['op'], 32),
    jobId: short(order['jobId'], 256) ?? job.jobId,
    opId: short(order['opId'], 256),
    sessionId: job.sessionId,
    task: job.task,
  };
  if ('error' in outcome) {
    const {
      code = 'internal_error',
      message,
      cause,
    } = outcome.error as { code?: string; message?: string; cause?: unknown };
    const bug = code === 'internal_error' && cause instanceof Error ? `: ${cause.message}` : '';
    const level = code === 'cancelled' ? 'info' : 'warn';
    return { level, fields: { ...fields, code, reason: short(`${message}${bug}`, MAX_REASON) } };
  }
  const { exitCode, stderrTail, stderr } = outcome.result;
  if (typeof exitCode !== 'number' || exitCode === 0) return { level: 'info', fields: { ...fields, code: 'ok' } };
  const reason = lastErrorLine(String(stderrTail ?? stderr ?? ''));
  return { level: 'warn', fields: { ...fields, code: 'ok', exitCode, reason } };
}

function short(value: unknown, length: number): string | undefined {
  return typeof value === 'string' ? value.slice(0, length) : undefined;
}
