import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { failureReason } from './failure-reason.js';

// The unedited stderr of `ffmpeg -hide_banner -nostdin -y ARGV`, from Debian's 5.1 and conda-forge's 9.
// `cause` is model-labelled: a pattern for the fault that ARGV provokes.
const recorded: { kind: string; cause: string; logs: Record<string, string> }[] = JSON.parse(
  readFileSync(new URL('failure-reason.logs.json', import.meta.url), 'utf8'),
);
const cases = recorded.flatMap(({ kind, cause, logs }) =>
  Object.entries(logs).map(([version, log]) => ({ kind, cause, version, log })),
);
const PROGRESS = 'frame=   10 fps=0.0 q=28.0 size=       7kB time=00:00:00.40 bitrate= 149.4kbits/s speed=15x\r';

describe('the reason for a failure', () => {
  it.each(cases)('names the cause: $kind, ffmpeg $version', ({ log, cause }) => {
    const reason = failureReason(log);
    expect(reason).toMatch(new RegExp(cause, 'i'));
    expect(reason).not.toMatch(/ @ 0x|\[error\]/);
    expect(failureReason(log.replaceAll('\n', '\x1b[0m\r\n'))).toBe(reason);
  });

  it('is not a warning that ffmpeg survived', () => {
    const log = `[mp4 @ 0x1] Invalid DTS: 5 PTS: 4\n${PROGRESS.repeat(3)}`;
    expect(failureReason(log)).toBeUndefined();
    expect(failureReason(`${log}Error while filtering: Cannot allocate memory\n`)).toMatch(/Cannot allocate/);
  });

  it.each(['', '\n', 'Conversion failed!\n', 'encoded 0 frames\n', PROGRESS])('is missing from %j', (log) => {
    expect(failureReason(log)).toBeUndefined();
  });

  it.each([
    ['bwrap: setting up uid map: Permission denied\n', 'bwrap: setting up uid map: Permission denied'],
    ['Traceback (most recent call last):\n  File "a.py", line 1\nKeyError: 1\n', 'KeyError: 1'],
    ['Error: no composition\n    at main (a.js:1:1)\n\nNode.js v20.20.2\n', 'Error: no composition'],
    ['  indented\n', 'indented'],
  ])('is the last message of another program: %j', (log, reason) => {
    expect(failureReason(log)).toBe(reason);
  });

  it('is one short line for any mixture of lines', () => {
    const line = fc.oneof(
      fc.constantFrom(...cases.flatMap(({ log }) => log.split('\n'))),
      fc.string({ size: 'large' }),
    );
    fc.assert(
      fc.property(fc.array(line), (lines) => /^.{1,300}$/.test(failureReason(lines.join('\n')) ?? 'none')),
      { seed: 1 },
    );
  });
});
