/**
 * Reports the id of a job whose submission got no reply. The job may still run, and without the id its user would
 * submit it a second time.
 */
import { randomBytes } from 'node:crypto';
import { type BrokerClient, BrokerError, type EnqueueRequest, type JobHandle } from '@reelhost/sdk';

/** Matches the error codes of `enqueue` that leave it unknown whether the broker has created the job. */
export const UNKNOWN_OUTCOME_CODES =
  /^(?:unknown_outcome|request_timeout|client_closed|connection_closed|protocol_violation)$/;

/** Whether an error of `enqueue` shows that the broker has created no job. */
export function isRefusal(error: unknown): boolean {
  return error instanceof BrokerError && !UNKNOWN_OUTCOME_CODES.test(error.code);
}

/** The error for a submission without a reply. Its `code` is that of its cause. */
export class UnconfirmedJob extends BrokerError {
  constructor(
    readonly jobId: string,
    cause: BrokerError,
  ) {
    const why = cause.code === 'client_closed' ? 'no reply before this command was interrupted' : cause.message;
    const advice = `before you submit it again, see: reelhost jobs ${jobId}`;
    super(cause.code, `${why}\nthe job was sent and may exist; ${advice}`, { cause });
  }
}

/** Like `client.enqueue`. @throws UnconfirmedJob, or the broker's refusal */
export async function enqueueJob(client: BrokerClient, request: EnqueueRequest): Promise<JobHandle> {
  const id = request.id ?? randomBytes(16).toString('hex');
  try {
    return await client.enqueue({ ...request, id });
  } catch (error) {
    throw error instanceof BrokerError && UNKNOWN_OUTCOME_CODES.test(error.code)
      ? new UnconfirmedJob(id, error)
      : error;
  }
}
