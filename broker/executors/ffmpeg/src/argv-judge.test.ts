import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { judgeArgv } from './argv-judge.js';

const LISTS = 100;
let session: string;

beforeAll(() => {
  session = mkdtempSync(join(tmpdir(), 'reelhost-judge-'));
  writeFileSync(join(session, 'in.mp4'), '\0\0\0\x20ftypisom');
  writeFileSync(join(session, 'list.txt'), 'file in.mp4\n'.repeat(10_000));
});
afterAll(() => rmSync(session, { recursive: true }));

const order = (argv: readonly string[]) => ({ tool: 'ffmpeg' as const, argv, session, version: '7.1' });
/** Each list is short to name and slow to validate, because a million files are checked. */
const slow = () =>
  order([...Array.from({ length: LISTS }, () => ['-f', 'concat', '-i', 'list.txt']).flat(), 'out.mp4']);

describe('the thread that validates argvs', () => {
  it('gives the same verdict as the validator, and returns the words to run', async () => {
    const verdict = await judgeArgv(order(['-i', 'in.mp4', 'out.mp4']));
    expect(verdict.verdict === 'allow' && verdict.rebuild({ progress: true })).toContain('-progress');
    expect(await judgeArgv(order(['-i', '/etc/passwd', 'out.mp4']))).toMatchObject({ rule: 'path.absolute' });
  });

  it.each(['in.mp4', './in.mp4'])('points at the output %s that would overwrite the input', async (name) => {
    expect(await judgeArgv(order(['-i', 'in.mp4', name]))).toMatchObject({ rule: 'output.is-input', index: 2 });
  });

  it('refuses an argv that takes too long, without blocking this process', async () => {
    let turns = 0;
    const counter = setInterval(() => turns++, 5);
    const verdict = await judgeArgv(slow(), undefined, 300);
    clearInterval(counter);
    expect(verdict).toMatchObject({ verdict: 'deny', rule: 'argv.time' });
    expect(turns).toBeGreaterThan(0);
    expect(await judgeArgv(order(['-i', 'in.mp4', 'out.mp4']))).toMatchObject({ verdict: 'allow' });
  });

  it('does not count the time in which its event loop is blocked, as by a flush', async () => {
    const plain = order(['-i', 'in.mp4', 'out.mp4']);
    await judgeArgv(plain);
    // From this phase of the loop, timers run before the thread's answer is read.
    await new Promise(setImmediate);
    const verdicts = [judgeArgv(plain, undefined, 1_000), judgeArgv(slow(), undefined, 300)];
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200);
    expect(await Promise.all(verdicts)).toMatchObject([{ verdict: 'allow' }, { rule: 'argv.time' }]);
  });

  it('ends at once when the op is cancelled, and delays no other op', async () => {
    const cancel = new AbortController();
    const validated = judgeArgv(slow(), cancel.signal);
    expect(await judgeArgv(order(['-i', 'in.mp4', 'out.mp4']))).toMatchObject({ verdict: 'allow' });
    cancel.abort();
    await expect(validated).rejects.toMatchObject({ code: 'cancelled' });
  });
});
