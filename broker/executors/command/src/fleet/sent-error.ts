/** Turns a failure on the way to or from a runner into the error of the sender's job, with advice for its owner. */

import { Cancelled, EngineError, OpFailed, Refused } from '@reelhost/engine';
import { fileErrorMessage, fullDiskCode } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';

const TOKEN_ADVICE =
  "join as a sender (reelhost gateway invite --sender NAME), or copy internal-token from the gateway's state directory, or its --internal-token-file";

type Settings = { readonly gateway: string; readonly tokenFile: string; readonly maxOutputBytes: number };

/** @throws `cause` if it is none of the expected failures */
export function taskErrorOf(cause: unknown, { gateway, tokenFile, maxOutputBytes }: Settings, host: string): TaskError {
  if (cause instanceof TaskError) return cause;
  if (cause instanceof OpFailed) {
    const { reason, detail } = cause;
    const limit = reason === 'output_too_large' && namesLimit(detail, maxOutputBytes) ? ' (see max_output_bytes)' : '';
    return new TaskError(reason, `on ${host}: ${detail}${limit}`, { cause });
  }
  if (cause instanceof Refused && cause.cause === 401) {
    // If the gateway has explained the refusal, which it does only for a sender's token, show that explanation, because
    // it says what to do. Otherwise add the general advice.
    const advice = cause.detail === undefined ? `; ${TOKEN_ADVICE}` : `: ${cause.detail}`;
    return new TaskError(cause.code, `${gateway} does not accept the token in ${tokenFile}${advice}`, { cause });
  }
  if (cause instanceof Cancelled && cause.byOperator)
    return new TaskError(cause.code, cause.message, { final: true, details: { byOperator: true }, cause });
  if (cause instanceof EngineError) return new TaskError(cause.code, cause.message, { cause });
  if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
  const type = fullDiskCode(cause) === undefined ? 'file_error' : 'disk_full';
  return new TaskError(type, `on this host: ${fileErrorMessage(cause)}`, { cause });
}

/**
 * Whether a runner's error message mentions the limit `bytes`. A runner's other limits give the same error code, but
 * raising `max_output_bytes` would not help with those. ReelBolt's protocol has no field for the limit, so this
 * searches the text for the number.
 */
function namesLimit(detail: string, bytes: number): boolean {
  return detail.split(/\D/).includes(String(bytes));
}
