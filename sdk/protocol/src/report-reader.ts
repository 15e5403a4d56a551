/**
 * Reads the error object of `failed` and checks the size of its fields. The broker checks the size of the whole object,
 * because that limit is a setting. Also reads `working`, and `leftovers` of `succeeded`.
 */
import type { Envelope } from './envelope.js';
import { isBoundedText } from './envelope.js';
import { type JsonObject, RawJson } from './json/raw.js';
import { MAX_ERROR_DETAILS_BYTES, MAX_ERROR_TYPE_BYTES, MAX_LEFTOVER_PERIODS } from './limits.js';
import type { FailureReport, LeftoverPeriod } from './request-messages.js';

/** A failure report that is valid but too large. */
export interface OversizedFailure {
  readonly tooLarge: string;
}

/** Reads `error`. Returns an error message if it is unusable. */
export function readFailure(envelope: Envelope, extension: boolean): FailureReport | OversizedFailure | string {
  const value = envelope.value('error');
  if (value === null || typeof value !== 'object' || Array.isArray(value)) return 'error must be an object';
  const failure: { -readonly [K in keyof FailureReport]: FailureReport[K] } = {};
  const type = value['type'] ?? undefined;
  const message = value['message'] ?? undefined;
  // Tay's Node client sends its trace as `stack`.
  const traceback = value['traceback'] ?? (typeof value['stack'] === 'string' ? value['stack'] : undefined);
  if (type !== undefined) {
    if (type !== '' && !isBoundedText(type, MAX_ERROR_TYPE_BYTES))
      return 'error.type must be a string of at most 128 bytes';
    failure.type = type;
  }
  if (message !== undefined) {
    if (typeof message !== 'string') return 'error.message must be a string';
    failure.message = message;
  }
  if (traceback !== undefined) {
    if (typeof traceback !== 'string') return 'error.traceback must be a string';
    failure.traceback = traceback;
  }
  if (type === undefined && message === undefined && traceback === undefined)
    return 'error needs type, message or traceback';
  if (typeof value['code'] === 'string') failure.code = value['code'];
  if (value['cancelled'] === true) failure.cancelled = true;
  if (extension) {
    if (value['retryable'] === true) failure.retryable = true;
    if (value['final'] === true) failure.final = true;
    const details = readDetails(value);
    if (typeof details === 'string') return details;
    if (details !== undefined && 'tooLarge' in details) return details;
    if (details !== undefined) failure.details = details;
  }
  return failure;
}

function readDetails(value: JsonObject): RawJson | OversizedFailure | undefined | string {
  const details = value['details'];
  if (details === undefined || details === null) return undefined;
  if (typeof details !== 'object' || Array.isArray(details)) return 'error.details must be an object';
  const text = JSON.stringify(details);
  return Buffer.byteLength(text) > MAX_ERROR_DETAILS_BYTES
    ? { tooLarge: `error.details has more than ${MAX_ERROR_DETAILS_BYTES} bytes` }
    : RawJson.trusted(text);
}

/** Reads `working`. Any value but `true` counts as absent, because refusing the report would lose the outcome. */
export function readWorking(envelope: Envelope, extension: boolean): { readonly working: true } | undefined {
  return extension && envelope.value('working') === true ? { working: true } : undefined;
}

/** Reads `leftovers`. Malformed entries are ignored, because refusing the report would lose the result. */
export function readLeftovers(envelope: Envelope): LeftoverPeriod[] | undefined {
  const value = envelope.value('leftovers');
  if (!Array.isArray(value)) return undefined;
  return value.slice(-MAX_LEFTOVER_PERIODS).flatMap((entry) => {
    const { since, until, killed, signalled } = (entry ?? {}) as JsonObject;
    if (typeof since !== 'number' || typeof until !== 'number') return [];
    return [{ since, until, killed: killed === true, ...(typeof signalled === 'number' && { signalled }) }];
  });
}
