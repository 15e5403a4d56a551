/** Builds the errors that fail a single request of a client while its connection stays open. */
import { checkJson, type Envelope, readWireError } from '@reelhost/protocol';
import { TAY_JSON_LIMITS } from '@reelhost/protocol/internal';
import { BrokerError } from './errors.js';
import type { ConnectionTerms } from './hello-reply.js';

/** The maximum number of UTF-8 bytes for one UTF-16 code unit. */
const MAX_BYTES_PER_CHARACTER = 3;

/**
 * Returns the error for a request that exceeds the broker's limits, or undefined. Sending such a request would end the
 * connection, and each new connection on which it is repeated.
 */
export function sendError(text: string, { maxFrameBytes, extension }: ConnectionTerms): BrokerError | undefined {
  if (text.length * MAX_BYTES_PER_CHARACTER > maxFrameBytes && Buffer.byteLength(text) > maxFrameBytes) {
    const size = `the request has ${Buffer.byteLength(text)} bytes, but max_frame_bytes is ${maxFrameBytes}`;
    return new BrokerError('frame_too_large', `${size}; put large data in a file and pass its path`);
  }
  const excess = extension ? undefined : checkJson(text, TAY_JSON_LIMITS);
  if (excess === undefined) return undefined;
  const message = `the request cannot be sent to a Tay v1 broker: ${excess.replaceAll('_', ' ')}`;
  return new BrokerError('value_limit', message);
}

/** Returns an error if the broker has refused the request, or if its reply names a job other than `jobId`. */
export function replyError(reply: Envelope, jobId: string | undefined): BrokerError | undefined {
  if (reply.type === 'error') return refusal(reply);
  if (jobId === undefined) return undefined;
  const named: unknown = reply.value('job_id') ?? Object(reply.value('job')).id;
  if (typeof named !== 'string' || named === jobId || named === jobId.toLowerCase()) return undefined;
  return new BrokerError('protocol_violation', `the request was about job ${jobId}, but its reply names job ${named}`);
}

/** An `error` message as an exception. */
export function refusal(envelope: Envelope): BrokerError {
  const { code, message, reason, error } = readWireError(envelope);
  return new BrokerError(code, message ?? reason ?? error?.message ?? code, {
    ...(reason === undefined ? {} : { reason }),
    ...(error === undefined ? {} : { jobError: error }),
  });
}
