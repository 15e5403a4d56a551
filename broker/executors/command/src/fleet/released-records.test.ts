/** The records that a sender of 0.8.0 has left in its state directory. */
import { join } from 'node:path';
import { lastAnswerOf } from '@reelhost/daemon/gateway/gateway-contact';
import { expect, it } from 'vitest';
import { InputHistory } from '../files/input-history.js';
import { FailedRunners } from './failed-runners.js';
import { historyFileOf } from './inputs/saved-check.js';

const STATE = join(import.meta.dirname, '../../../../../fixtures/releases/recorded/55675189/sender');
const JOB = { task: 'render', terms: { sessionsDir: join(STATE, 'sessions') } };
const RECORDED_AT = 1_700_000_000_000;

it('reads from a released record when the gateway last answered', () => {
  expect(lastAnswerOf(STATE, 'https://gateway.example.com')).toBe(RECORDED_AT);
});

it('reads from a released record on which runners a job has failed', () => {
  expect(new FailedRunners(JOB).of('a'.repeat(32))).toEqual(['one', 'two']);
});

it.each([
  ['first', 0],
  ['second', RECORDED_AT],
])('compares an input whose digest is "%s" with the recorded one', async (digest, changedAt) => {
  const history = new InputHistory(historyFileOf(JOB));
  expect(await history.note('/shot/textures', digest, Date.now(), async () => 0)).toBe(changedAt);
});
