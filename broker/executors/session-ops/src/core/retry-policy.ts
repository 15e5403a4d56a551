/**
 * Decides what the answer of an object store means, and so whether the transfer is tried again.
 *
 * The executor retries after connection errors, 1xx statuses, and errors that the store calls transient. It does not
 * retry an expired or refused URL (403, or 400 with ExpiredRequest), but the op's error is retryable, because the
 * engine client can get a new URL. The executor follows no redirect, because the URL grants access to only one object
 * on one server.
 */
import { isTransientStoreAnswer } from '@reelhost/media';
import { ENGINE_PHRASES } from './engine-phrases.js';

/** What the transfer does after a status code. */
export type AnswerMeaning =
  | { kind: 'done' }
  | { kind: 'again'; reason: string }
  | { kind: 'refused'; reason: string; retryable: boolean; detail?: 'url_expired' | 'redirect' | 'not_found' };

/** Classifies a store's answer. `body` is the beginning of its body, which is needed only for errors. */
export function judgeAnswer(status: number, body: string): AnswerMeaning {
  if (status >= 200 && status < 300) return { kind: 'done' };
  if (status < 200 || isTransientStoreAnswer(status, body))
    return { kind: 'again', reason: `the store answered ${status}` };
  if (status >= 300 && status < 400) {
    return {
      kind: 'refused',
      reason: `the store answered ${status}, and redirects are not followed`,
      retryable: false,
      detail: 'redirect',
    };
  }
  const expired =
    /ExpiredRequest|ExpiredToken|AccessDenied[\s\S]*expired|[Rr]equest has expired|expired|Date is too old/.test(body);
  if (status === 403) {
    return expired
      ? { kind: 'refused', reason: 'the URL has expired (403)', retryable: true, detail: 'url_expired' }
      : { kind: 'refused', reason: 'the store refused the URL (403)', retryable: true };
  }
  if (status === 400 && expired) {
    return { kind: 'refused', reason: 'the URL has expired (400)', retryable: true, detail: 'url_expired' };
  }
  if (status === 404 || status === 410) {
    return {
      kind: 'refused',
      reason:
        status === 404 ? `${ENGINE_PHRASES.missingObject} (no such object)` : 'the store has no such object (410)',
      retryable: false,
      detail: 'not_found',
    };
  }
  return { kind: 'refused', reason: `the store answered ${status}`, retryable: status >= 500 && status !== 507 };
}
