/** Keeps the exported names of earlier releases working. See docs/reference/compatibility.md. */
import type { BrokerMessage } from './broker-messages.js';
import { MAX_TASK_OPS } from './limits.js';
import { encode, type MessageFields } from './message-writer.js';

export { /** @deprecated Parsed broker messages already hold a `JobError`. */ readJobError } from './broker-reader.js';
export { /** @deprecated Use `REQUEST_LIMITS` and `DEFAULT_QUEUE`. */ DEFAULT_OPTIONS } from './enqueue-options.js';
export { /** @deprecated `parseRequest` applies it. */ EXTENSION_REQUESTS } from './request-reader.js';
export { /** @deprecated `parseRequest` applies it. */ timezoneOffsetMinutes } from './schedule-reader.js';

/** @deprecated Use `MAX_TASK_OPS`. */
export const MAX_IDEMPOTENT_OPS = MAX_TASK_OPS;

/** @deprecated Use `encode(type, requestId, fields)`. */
export function encodeMessage({ type, request_id, ...fields }: BrokerMessage): string {
  return encode(type, request_id, fields as unknown as MessageFields);
}
