/** Reads the error answer of an object store, or of a proxy before it. Runners and the engine client share this. */

const TRANSIENT_STATUSES = new Set([408, 425, 429, 500]);
/** S3 sends some of these with status 400 or 409. */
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
/** Shorter values of a query are dates and sizes, not signatures. */
const MIN_SECRET_LENGTH = 12;

/** The longest pause that a store can ask for. */
export const MAX_RETRY_AFTER_MS = 60_000;

/** Whether the store, or a proxy before it, says that the store is away. Cloudflare does so with 520 to 530. */
export function isStoreAway(status: number): boolean {
  return (status >= 502 && status <= 504) || (status >= 520 && status <= 530);
}

/** Reads a Retry-After header: seconds, or a date judged against `nowMs`. Undefined when it says neither. */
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
 * The server's own words in brackets and the usual fix, to append to a message. May be empty. Servers echo requests, so
 * the values in `query`, that of the presigned URL, are removed.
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

/** S3's XML, the gateway's JSON, a proxy's page, or plain text. */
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
