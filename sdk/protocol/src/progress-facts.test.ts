import { expect, it } from 'vitest';
import { readProgress } from './extension-requests.js';

it.each([
  { pace: 'fast', outage: true },
  { pace: null, outage: [] },
  { pace: { speed: '2', eta: -1 }, outage: { gateway: 'g' } },
  { outage: { gateway: 'g', why: 'x'.repeat(512) } },
])('accepts a report without its malformed facts (%#)', (facts) => {
  expect(readProgress({ stage: 'a', ...facts })).toEqual({ stage: 'a' });
});

it('keeps the well-formed members of a fact', () => {
  const facts = { pace: { eta: 0, more: 1 }, outage: { gateway: 'g', why: '', since: 1e300 } };
  expect(readProgress({ stage: 'a', ...facts })).toEqual({
    stage: 'a',
    pace: { eta: 0 },
    outage: { gateway: 'g', why: '' },
  });
});
