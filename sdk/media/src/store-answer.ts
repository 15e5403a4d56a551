/**
 * Reads the error response of an object store, or of a proxy in front of it. Runners and the engine client share this.
 */

const TRANSIENT_STATUSES = new Set([408, 425, 429, 500]);
/** The S3 error codes that are worth a retry. S3 sends some of them with status 400 or 409. */
const TRANSIENT_CODES = new Set([
  'RequestTimeout',
  'IncompleteBody',
  'SlowDown',
  'Throttling',
  'ThrottlingException',
  'InternalError',
  'ServiceUnavailable',
  'OperationAborted',
]);
const MAX_BODY_LENGTH = 8_192;
const MAX_WORDS_LENGTH = 300;
/** The shortest query value that is treated as a secret. Shorter ones are dates and sizes, not signatures. */
const MIN_SECRET_LENGTH = 12;

/** The longest Retry-After delay that a store can request. */
export const MAX_RETRY_AFTER_MS = 60_000;

/** Whether a status means that the store is unavailable. Cloudflare reports that with 520 to 530. */
export function isStoreAway(status: number): boolean {
  return (status >= 502 && status <= 504) || (status >= 520 && status <= 530);
}

/** Converts a Retry-After header, in seconds or as a date, to a delay in milliseconds. Undefined if it is neither. */
export function parseRetryAfter(value: string | undefined, nowMs: number): number | undefined {
  const text = value?.trim();
  if (!text) return undefined;
  if (/^\d{1,9}$/.test(text)) return Number(text) * 1000;
  const at = Date.parse(text);
  return Number.isNaN(at) ? undefined : Math.max(0, at - nowMs);
}

/** Whether the same request may succeed a moment later. */
export function isTransientStoreAnswer(status: number, body: string): boolean {
  return TRANSIENT_STATUSES.has(status) || isStoreAway(status) || TRANSIENT_CODES.has(fieldsOf(body).code ?? '');
}

/**
 * Returns a suffix for an error message: the server's own text in brackets, and a hint if a proxy has rejected the
 * request as too large. The suffix may be empty. The secrets in `query`, the presigned URL's query string, are
 * redacted, because a server may echo the request.
 */
export function explainStoreAnswer(status: number, body: string, query: string): string {
  const { code, message } = fieldsOf(body);
  let words = [code, message].filter(Boolean).join(': ');
  for (const pair of query.split('&')) {
    const value = pair.slice(pair.indexOf('=') + 1);
    if (value.length < MIN_SECRET_LENGTH) continue;
    const decoded = value.replace(/%([0-9a-f]{2})/gi, (_all, hex: string) =>
      String.fromCharCode(Number.parseInt(hex, 16)),
    );
    words = words.replaceAll(value, '…').replaceAll(decoded, '…');
  }
  words = words
    .replace(/\?\S+/g, '?…')
    .replace(/[\p{C}\s]+/gu, ' ')
    .trim();
  const quoted = words === '' ? '' : ` (${[...words].slice(0, MAX_WORDS_LENGTH).join('')})`;
  const isProxyLimit = status === 413 && code !== 'file_too_large' && code !== 'EntityTooLarge';
  return isProxyLimit ? `${quoted}; a proxy limits the size of requests: in nginx, raise client_max_body_size` : quoted;
}

/** Extracts the error code and message from S3's XML, the gateway's JSON, a proxy's page, or plain text. */
function fieldsOf(body: string): { code?: string | undefined; message?: string | undefined } {
  const text = body.slice(0, MAX_BODY_LENGTH).trim();
  const element = (name: string): string | undefined => text.split(`<${name}>`, 2)[1]?.split('<', 1)[0];
  if (text.startsWith('<')) return { code: element('Code'), message: element('Message') ?? element('title') };
  try {
    const { error, message } = JSON.parse(text) as Record<string, unknown>;
    return { ...(typeof error === 'string' && { code: error }), ...(typeof message === 'string' && { message }) };
  } catch {
    return { message: text.split('\n', 1)[0] };
  }
}
