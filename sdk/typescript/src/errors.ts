/**
 * Declares `TaskError` for a failed task and `BrokerError` for a failed request or connection, and turns thrown values
 * into failure reports.
 */
import {
  type ErrorCode,
  type JobError,
  type JsonObject,
  MAX_ERROR_DETAILS_BYTES,
  redactLine,
} from '@reelhost/protocol';
import { describeCauses, messageOf } from './core/error-causes.js';
import { type JsonInput, writeJson } from './core/json-text.js';
import { toWellFormed } from './core/unicode.js';

/** The options of a `TaskError`. */
export interface TaskErrorOptions {
  /** Whether doing the same work again may succeed; default false. */
  readonly retryable?: boolean;
  /** Fails the job now, even if it has retries left; default false. */
  readonly final?: boolean;
  /** Further data for the client that enqueued the job, at most 16 KiB of JSON. */
  readonly details?: JsonInput;
  readonly cause?: unknown;
}

/**
 * An expected failure of a task. `code` becomes the `type` of the job's error. The SDK reports any other thrown value
 * as a bug, with its stack.
 */
export class TaskError extends Error {
  override readonly name = 'TaskError';
  readonly code: string;
  readonly retryable: boolean;
  readonly final: boolean;
  readonly details: JsonObject | undefined;

  constructor(code: string, message: string, options: TaskErrorOptions = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.code = code;
    this.retryable = options.retryable ?? false;
    this.final = options.final ?? false;
    this.details = options.details;
  }
}

/**
 * The error codes that the SDK raises itself.
 * - `not_running`: no broker listens at the socket
 * - `socket_forbidden`: the socket or its folder belongs to another user, or this user may not open it
 * - `connect_timeout`: somebody listens, but there was no handshake in time
 * - `request_timeout`: there was no reply in time
 * - `unknown_outcome`: the connection was lost before the reply
 * - `client_closed`: `close()` was called
 * - `protocol_violation`: the broker sent a message that the protocol forbids
 * - `not_supported`: the broker does not speak reelhost.1
 */
export type LocalErrorCode =
  | 'not_running'
  | 'socket_forbidden'
  | 'connect_timeout'
  | 'request_timeout'
  | 'unknown_outcome'
  | 'client_closed'
  | 'protocol_violation'
  | 'not_supported';

/** The error codes with which the broker refuses a handshake only temporarily, so that the SDK tries again. */
export const TEMPORARY_REFUSALS: ReadonlySet<string> = new Set([
  'unavailable',
  'connection_closed',
  'capacity',
  'disk_full',
  'request_timeout',
]);

/** The options of a `BrokerError`. */
export interface BrokerErrorOptions {
  readonly reason?: string;
  /** The job's stored error, for `task_failed` and `job_cancelled`. */
  readonly jobError?: JobError;
  readonly cause?: unknown;
}

/** A failed request or connection to the broker. Branch on `code`, never on the message. */
export class BrokerError extends Error {
  override readonly name = 'BrokerError';
  readonly code: ErrorCode | LocalErrorCode | (string & {});
  readonly details: { readonly reason?: string; readonly jobError?: JobError };

  constructor(code: ErrorCode | LocalErrorCode | (string & {}), message: string, options: BrokerErrorOptions = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.code = code;
    this.details = {
      ...(options.reason === undefined ? {} : { reason: options.reason }),
      ...(options.jobError === undefined ? {} : { jobError: options.jobError }),
    };
  }
}

/** The longest message or stack that is reported. */
const MAX_TEXT_CHARACTERS = 4_000;
/**
 * How much of a text is searched for secrets; the rest is dropped. Programs can write megabytes, and the search blocks
 * the event loop, and with it the connection to the broker.
 */
const MAX_READ_CHARACTERS = 65_536;

function clip(text: string, characters: number): string {
  const clean = toWellFormed(redactLine(text.slice(0, MAX_READ_CHARACTERS)));
  return clean.length <= characters ? clean : `${toWellFormed(clean.slice(0, characters - 1))}…`;
}

/**
 * Returns an error's details for the failure report. It leaves out details that are too large or not JSON, so that the
 * report can still be delivered.
 */
function detailsOf(thrown: TaskError): { details?: JsonObject } {
  if (thrown.details === undefined) return {};
  let text: string;
  try {
    text = writeJson(thrown.details);
  } catch {
    return {};
  }
  if (text.length > MAX_READ_CHARACTERS) return {};
  // The broker stores details and sends them on, so secrets are removed from them as from the message.
  const clean = redactLine(text);
  return Buffer.byteLength(clean) > MAX_ERROR_DETAILS_BYTES ? {} : { details: JSON.parse(clean) as JsonObject };
}

/**
 * The `failed.error` for a thrown value, as JSON text of at most `maxBytes`. Secrets are removed. Only unexpected
 * errors have their stack.
 */
export function describeFailure(thrown: unknown, extension: boolean, maxBytes: number): string {
  try {
    return describe(thrown, extension, maxBytes);
  } catch (error) {
    // A getter of the thrown value may throw too. Report a substitute error, because the job must still end.
    return describe(new TypeError(`the failure of the task cannot be described: ${error}`), extension, maxBytes);
  }
}

function describe(thrown: unknown, extension: boolean, maxBytes: number): string {
  for (let characters = MAX_TEXT_CHARACTERS; ; characters = Math.floor(characters / 2)) {
    const text = JSON.stringify(
      failureFields(thrown, extension && characters === MAX_TEXT_CHARACTERS, extension, characters),
    );
    if (Buffer.byteLength(text) <= maxBytes || characters < 8) return text;
  }
}

function failureFields(thrown: unknown, withDetails: boolean, extension: boolean, characters: number): JsonObject {
  if (thrown instanceof TaskError) {
    return {
      type: clip(thrown.code, 120),
      message: clip(thrown.message, characters),
      ...(extension ? { retryable: thrown.retryable } : {}),
      ...(extension && thrown.final ? { final: true } : {}),
      ...(withDetails ? detailsOf(thrown) : {}),
    };
  }
  // A host recognises an unhandled exception by its traceback, so a thrown string or number needs one too.
  const traceback = tracebackOf(thrown, characters) || 'the handler threw a value that has no stack';
  return {
    type: clip(thrown instanceof Error && thrown.name !== '' ? thrown.name : 'Error', 120),
    message: clip(messageOf(thrown), characters),
    traceback,
  };
}

/**
 * Returns the stack of a thrown value, followed by its causes. Each gets an equal share of `characters`, so that a long
 * message cannot push out the root cause.
 */
function tracebackOf(thrown: unknown, characters: number): string {
  const { stack } = Object(thrown) as { stack?: unknown };
  const parts = [...(typeof stack === 'string' ? [stack] : []), ...describeCauses(thrown)];
  return parts.map((part) => clip(part, Math.ceil(characters / parts.length))).join('\n');
}
