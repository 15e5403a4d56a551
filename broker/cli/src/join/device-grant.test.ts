import { expect, it } from 'vitest';
import { awaitDecision } from './device-grant.js';

/** The last answer repeats. */
async function decide(answers, lifetimeSec = 600) {
  let now = 0;
  const polledAtSec = [];
  const failures = [];
  const { kind } = await awaitDecision(
    { intervalMs: 5_000, expiresAt: lifetimeSec * 1_000 },
    {
      now: () => now,
      sleep: async (ms) => {
        now += ms;
      },
      poll: async () => ({ kind: answers[polledAtSec.push(now / 1_000) - 1] ?? answers.at(-1), why: `at ${now}` }),
      onFailure: (why) => failures.push(why),
    },
  );
  return { kind, polledAtSec, failures };
}

it('each slow_down permanently adds five seconds to the interval', async () => {
  const answers = ['pending', 'slowDown', 'pending', 'slowDown', 'approved'];
  expect(await decide(answers)).toMatchObject({ kind: 'approved', polledAtSec: [5, 10, 20, 30, 45] });
});

it('polls through failures, and reports each outage once', async () => {
  const answers = ['failed', 'failed', 'pending', 'failed', 'denied'];
  expect(await decide(answers)).toMatchObject({ kind: 'denied', failures: ['at 5000', 'at 20000'] });
});

it.each([
  [['pending'], 'expired'],
  [['failed'], 'failed'],
  [['pending', 'pending', 'approved'], 'approved'],
])('polls once after the expiry: %j ends as %s', async (answers, kind) => {
  expect(await decide(answers, 12)).toMatchObject({ kind, polledAtSec: [5, 10, 15] });
});
