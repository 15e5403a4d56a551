import { expect, test } from 'vitest';
import { SessionLost } from '../errors.js';
import { whyOver } from '../gateway/job.js';
import { OpLog } from '../restart/op-log.js';
import { Placement } from './placement.js';

test.each([
  ['session_lost', 4],
  ['handed_back', 36],
  ['shutting_down', 36],
])('work survives %s %i times', async (code, times) => {
  const placement = new Placement({ order: {} }, new OpLog());
  const lose = () => placement.lose('why', whyOver({ state: 'Failed', error: { class: 'runner', code } }));
  for (let lost = 0; lost < times; lost += 1) await lose();
  await expect(lose()).rejects.toThrow(SessionLost);
});
