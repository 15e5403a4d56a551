import { expect, it } from 'vitest';
import { LEVELS, readLine } from './log-line.js';

it('the last words of a command that failed are an error with a reason', () => {
  expect(readLine('reelhost: no room', 'broker')).toMatchObject({
    part: 'broker',
    level: LEVELS.error,
    reason: 'no room',
  });
  expect(readLine('frame=1', 'mine')).toMatchObject({ event: 'output', level: LEVELS.info, msg: 'frame=1' });
});
