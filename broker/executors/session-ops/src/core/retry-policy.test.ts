import { parseRetryAfter } from '@reelhost/media/internal';
import { describe, expect, it } from 'vitest';
import { judgeAnswer } from './retry-policy.js';

describe('the classification of a store response', () => {
  it.each<[number, string, object]>([
    [200, '', { kind: 'done' }],
    [204, '', { kind: 'done' }],
    [301, '', { kind: 'refused', retryable: false, detail: 'redirect' }],
    [400, '<Code>ExpiredRequest</Code>', { kind: 'refused', retryable: true, detail: 'url_expired' }],
    [400, '<Code>MalformedXML</Code>', { kind: 'refused', retryable: false }],
    [
      400,
      '<Message>Bad request: Date is too old</Message>',
      { kind: 'refused', retryable: true, detail: 'url_expired' },
    ],
    [403, 'Request has expired', { kind: 'refused', retryable: true, detail: 'url_expired' }],
    [403, 'SignatureDoesNotMatch', { kind: 'refused', retryable: true }],
    [404, '', { kind: 'refused', retryable: false, detail: 'not_found' }],
    [408, '', { kind: 'again' }],
    [411, '', { kind: 'refused', retryable: false }],
    [429, '', { kind: 'again' }],
    [500, '', { kind: 'again' }],
    [501, '', { kind: 'refused', retryable: true }],
    [503, '', { kind: 'again' }],
  ])('%i %s', (status, body, meaning) => {
    expect(judgeAnswer(status, body)).toMatchObject(meaning);
  });

  it('reads Retry-After as seconds or as a date', () => {
    expect(parseRetryAfter('12', 0)).toBe(12_000);
    expect(parseRetryAfter('Thu, 01 Jan 1970 00:00:30 GMT', 10_000)).toBe(20_000);
    expect(parseRetryAfter('Thu, 01 Jan 1970 00:00:01 GMT', 10_000)).toBe(0);
    expect(parseRetryAfter('soon', 0)).toBeUndefined();
  });
});
