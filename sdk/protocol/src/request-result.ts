/** Declares and builds the result of reading a request: the request, or the error for the reply. */
import { type Envelope, isBoundedText } from './envelope.js';
import type { ErrorCode } from './error-codes.js';
import { MAX_ID_BYTES } from './limits.js';
import type { Request } from './request-messages.js';

/** Why a request is refused. `message` is for people; `fatal` ends the connection. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  readonly fatal: boolean;
}

/** A request, or its refusal. */
export type RequestResult =
  | { readonly ok: true; readonly request: Request }
  | { readonly ok: false; readonly refusal: Refusal };

/** Accepts a request. */
export function accept(request: Request): RequestResult {
  return { ok: true, request };
}

/** Refuses a request and keeps the connection. */
export function refuse(code: ErrorCode, message: string): RequestResult {
  return { ok: false, refusal: { code, message, fatal: false } };
}

/**
 * Reads the ids of a report, or returns undefined if they are invalid. They are read even if the report's content is
 * refused, so that the execution can be settled.
 */
export function reportIds(envelope: Envelope): { reservation_id: string; execution_id: string } | undefined {
  const reservation_id = envelope.value('reservation_id');
  const execution_id = envelope.value('execution_id');
  if (!isBoundedText(reservation_id, MAX_ID_BYTES) || !isBoundedText(execution_id, MAX_ID_BYTES)) return undefined;
  return { reservation_id, execution_id };
}
