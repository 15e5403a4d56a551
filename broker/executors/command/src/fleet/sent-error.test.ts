import { OpFailed, Refused } from '@reelhost/engine';
import { expect, it } from 'vitest';
import { taskErrorOf } from './sent-error.js';

const TASK = { gateway: 'https://gateway.example', tokenFile: 'token', maxOutputBytes: 3_000 };
const afterRewording = (error: Error): string =>
  taskErrorOf(Object.assign(error, { message: 'other: words' }), TASK, 'desk').message;

it.each([
  ['"a" has 3001 bytes, but the limit is 3000', ' (see max_output_bytes)'],
  ['at most 3000 B are allowed', ' (see max_output_bytes)'],
  ['"a" has 30001 bytes, but the limit is 30000', ''],
])("names the sender's key only if its limit is in %j", (detail, hint) => {
  expect(afterRewording(new OpFailed('task.a', 'output_too_large', detail))).toBe(`on desk: ${detail}${hint}`);
});

it.each([
  ['it was revoked', 'in token: it was revoked'],
  [undefined, 'in token; join as a sender'],
])('explains a token that is refused with the detail %j', (detail, text) => {
  expect(afterRewording(new Refused('', { cause: 401, detail }))).toContain(text);
});
