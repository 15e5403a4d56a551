import { expect, it } from 'vitest';
import { colorsFor } from '../../terminal/terminal.js';
import { eventLines, LEVELS, readLine } from './log-line.js';

it('keeps the lines of a traceback apart, below the first one', () => {
  const event = { ...readLine(''), event: 'job.log', jobId: 'abc', msg: 'failed\r\nTraceback:\n  File "a.py"\n' };
  const lines = eventLines(event, 0, colorsFor({}, false));
  expect(lines.map((line) => line.slice(8))).toEqual(['  job abc: failed', '  Traceback:', '    File "a.py"']);
});

it('the last line of a failed command becomes an error with a reason', () => {
  expect(readLine('reelhost: no room', 'broker')).toMatchObject({
    part: 'broker',
    level: LEVELS.error,
    reason: 'no room',
  });
  expect(readLine('frame=1', 'mine')).toMatchObject({ event: 'output', level: LEVELS.info, msg: 'frame=1' });
});
