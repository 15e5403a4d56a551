import { expect, it } from 'vitest';
import { restartAdvice, withShortIds } from './wait-reasons.js';

const ID = '01a2cdd5c7a40000262002ade7f1e4b3';
const ADVICE = `job ${ID} has ended without a report from executor g; if none comes, a restart of that executor frees its slot`;

it('keeps the whole id of a job that has ended without a report, and shortens the others', () => {
  const message = `resource gpu, held by job ${ID}; ${ADVICE}`;
  expect(withShortIds(message)).toBe(`resource gpu, held by job 01a2cdd5; ${ADVICE}`);
  expect(restartAdvice(message)).toBe(ADVICE);
});

it.each([
  `an attempt of ${ADVICE} and resources`,
  'executor g refuses jobs; if that lasts, a restart of that executor frees its slots',
])('finds the advice "%s"', (advice) => {
  expect(restartAdvice(`a free slot of executor g; ${advice}`)).toBe(advice);
});
