import { expect, it } from 'vitest';
import { tighterLimits } from './inherited-limits.js';

const limits = (nice, mask, list, space = 'unlimited') => ({
  nice,
  status: `Cpus_allowed:\t${mask}\nCpus_allowed_list:\t${list}\n`,
  limits: `Max cpu time              unlimited            unlimited            seconds   \nMax address space         ${space}            unlimited            bytes     \n`,
});
const free = limits(0, 'ff,ffffffff', '0-39');
const confined = limits(12, '00,00000001', '0', '8589934592');

it('lists the limits that are tighter for the host than for the caller', () => {
  expect(tighterLimits(confined, free)).toEqual(['nice 12', 'the CPU set 0', 'a limit on address space (ulimit -v)']);
});

it('lists no limit if the caller has the same or tighter ones, or only a raised priority', () => {
  expect(tighterLimits(confined, confined)).toEqual([]);
  expect(tighterLimits(free, confined)).toEqual([]);
  expect(tighterLimits(free, { ...free, nice: -5 })).toEqual([]);
});
