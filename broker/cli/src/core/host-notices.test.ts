import fc from 'fast-check';
import { expect, it } from 'vitest';
import { HealthRule, IdleRule, unhealthyNotice } from './host-notices.js';
import { NO_ENDS } from './notices.js';

const ends = (...notices) => ({ notices, unlisted: NO_ENDS.counts });
const end = (id, state = 'done') => ({ id, state, what: 'make' });

it('is idle once, 30 s after the queue was first seen empty', () => {
  const rule = new IdleRule(NO_ENDS, 0);
  expect(rule.dueIn(0)).toBeNull();
  rule.ended({ notices: [end('a'), end('b', 'failed')], unlisted: { done: 194, failed: 4, cancelled: 0 } }, 1_000);
  expect(rule.dueIn(1_000)).toBe(500);
  expect([rule.looked(true, 1_500), rule.looked(true, 31_499), rule.dueIn(31_499)]).toEqual([undefined, undefined, 1]);
  expect(rule.looked(true, 31_500)).toEqual({ id: 'b', state: 'idle', what: '200 jobs: 195 done, 5 failed' });
  expect([rule.dueIn(31_500), rule.looked(true, 90_000)]).toEqual([null, undefined]);
});

it('polls again soon if the broker does not answer, and counts the 30 s from its answer', () => {
  const rule = new IdleRule({ counts: { done: 1, failed: 0, cancelled: 0 }, firstIds: { done: 'a' } }, 0);
  expect([rule.looked(undefined, 500), rule.dueIn(500)]).toEqual([undefined, 2_000]);
  expect([rule.looked(true, 2_500), rule.dueIn(2_500)]).toEqual([undefined, 30_000]);
  expect([rule.looked(undefined, 32_500), rule.looked(true, 34_500)]).toEqual([undefined, undefined]);
  expect(rule.looked(true, 64_500)).toMatchObject({ state: 'idle' });
});

it('counts every end in exactly one idle, and none comes within 30 s of an end or a busy queue', () => {
  const step = fc.tuple(fc.nat(40_000), fc.constantFrom('end', 'skipped', 'busy', 'empty', 'empty'));
  const property = fc.property(fc.array(step), (steps) => {
    const rule = new IdleRule(NO_ENDS, 0);
    let [now, busyAt, uncounted] = [0, 0, 0];
    for (const [pause, event] of [...steps, [0, 'empty'], [30_000, 'empty']]) {
      now += pause;
      if (event !== 'empty') busyAt = now;
      if (event === 'end') uncounted++;
      if (event === 'end' || event === 'skipped') rule.ended(event === 'end' ? ends(end('a')) : ends(), now);
      else {
        const notice = rule.looked(event === 'empty', now);
        if (notice === undefined) continue;
        expect(now - busyAt).toBeGreaterThanOrEqual(30_000);
        expect(Number.parseInt(notice.what, 10)).toBe(uncounted);
        uncounted = 0;
      }
    }
    expect(uncounted).toBe(0);
  });
  fc.assert(property, { seed: 1 });
});

/** Each character is a look, 20 s after the one before: `x` is unhealthy, and `!` must also cause a notice. */
it.each(['xxx.xxx.', 'xxx!xxxxxx', 'xxx!...xxxxx.xxxx', 'xxx!....xxx!'])('announces unhealthy as in %s', (looks) => {
  const rule = new HealthRule();
  const seen = [...looks].map((look, at) => (rule.looked(look === '.', at * 20_000) ? '!' : look.replace('!', 'x')));
  expect(seen.join('')).toBe(looks);
});

/** As above, and `c` is unhealthy because of a crash, as is `!`. */
it.each(['c.c.c.!.c.c', 'cc..c.x.!', 'cc....cc....cc', 'x.x.x.x.c.c', 'c.cc.!....c.cc.!'])(
  'adds up the time after crashes as in %s',
  (looks) => {
    const rule = new HealthRule();
    const seen = [...looks].map((look, at) =>
      rule.looked(look === '.', at * 20_000, 'c!'.includes(look)) ? '!' : look.replace('!', 'c'),
    );
    expect(seen.join('')).toBe(looks);
  },
);

it('announces a permanent failure at once, unless unhealthy is announced already', () => {
  const [fresh, announced] = [new HealthRule(), new HealthRule()];
  for (const now of [0, 60_000]) announced.looked(false, now);
  expect([fresh.failedForGood(), announced.failedForGood()]).toEqual([true, false]);
});

it('lists crashes first, starting with the component whose failure ends the host', () => {
  const troubles = [
    { code: 'disk_low', message: 'disk' },
    { code: 'part_restarting', message: 'executor a crashed' },
    { code: 'part_given_up', message: 'executor b failed' },
    { code: 'part_given_up', message: 'bridge failed' },
  ];
  expect(unhealthyNotice(troubles).what).toBe('executor b failed, bridge failed, executor a crashed, disk');
  expect(unhealthyNotice(troubles, 'bridge').what).toBe('bridge failed, executor b failed, executor a crashed, disk');
  expect(unhealthyNotice([], 'broker')).toEqual({
    id: 'host',
    state: 'unhealthy',
    what: 'broker failed and will not be restarted',
  });
});
