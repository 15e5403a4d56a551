/** Where a sandboxed job's files go, and what it says about those that it drops. */
import { readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, test } from 'vitest';
import { makeDesk, sh } from './task.test-kit.js';

const isUsable = requires('bubblewrap');
const SLOW = { timeout: 120_000 };

describe.runIf(isUsable)('files in the home', SLOW, () => {
  test.each([{}, { out: 'a' }])('are named once each in a warning, with %j', async (more) => {
    const desk = await makeDesk();
    const script = 'mkdir -p ~/new/deep; cp "$1" ~/new/deep; cp "$1" ~/in/copy; cp "$1" ~/top';
    const args = { file: desk.write('in/zips/a.zip'), ...more };
    const { result } = await desk.run(sh(script, '{file}'), { args });
    expect(result.warnings).toEqual([expect.stringContaining('not kept: ~/in/copy, ~/new, ~/top; ')]);
  });

  test('do not count if they are settings, empty folders or granted', async () => {
    const desk = await makeDesk();
    desk.write('models/a/b');
    const script = 'mkdir -p ~/.cache/a ~/Downloads/none; : >~/.cache/a/b; : >~/.history';
    const { result } = await desk.run(sh(script), { sandbox: { read: [desk.path('models')] } });
    expect(result).toEqual({ exitCode: 0, stdout: '', stderr: '' });
  });
});

describe.runIf(isUsable)('a granted folder that gets the outputs', SLOW, () => {
  test.each([
    ['itself', 'docs/a', 0],
    ['through its parent', 'docs', 0],
    ['through a link', 'link', 0],
    ['with many entries', 'docs/a', 600],
  ])('hides nothing if it is granted %s, and {out} is free again for a second run', async (_, grant, more) => {
    const desk = await makeDesk();
    const image = desk.write('docs/a/paper-1.png', 'image ');
    desk.write('docs/a/paper_files/b', 'nested ');
    for (let at = 0; at < more; at += 1) desk.write(`docs/a/other-${at}`);
    symlinkSync('docs', desk.path('link'));
    const { ino } = statSync(image);
    const command = sh('set -C; cat paper-1.png paper_files/b "$1" >"$2.html"', '{file}', '{out}');
    for (const text of ['first', 'second']) {
      const { error, log } = await desk.run(command, {
        args: { file: desk.write('docs/a/paper.md', text), out: 'paper' },
        sandbox: { read: [desk.path(grant)] },
        flags: ['--replace', 'true'],
        job: { cwd: desk.path('docs/a') },
      });
      expect([error, log]).toEqual([undefined, []]);
      expect(readFileSync(desk.path('docs/a/paper.html'), 'utf8')).toBe(`image nested ${text}`);
    }
    expect([readdirSync(desk.path('docs/a')).length, statSync(image).ino]).toEqual([4 + more, ino]);
  });

  test('takes scratch files and outputs by relative paths from a program that starts there', async () => {
    const desk = await makeDesk();
    desk.write('work/a.txt', 'old');
    const options = { args: { out: 'a' }, flags: ['--working-dir', desk.path('work')] };
    const { result } = await desk.run(sh('printf new >scratch; cp scratch a.txt; : >"$1.log"', '{out}'), options);
    expect(result.warnings.join('\n')).toMatch(/^not kept: scratch; .*\nreplaced a\.txt in /);
    const { error } = await desk.run(sh('echo 1 >"$1.txt"; echo 2 >>a.txt', '{out}'), options);
    expect(error.message).toContain('a.txt both through {out} and directly');
    expect(readdirSync(desk.path('work')).sort()).toEqual(['a.log', 'a.txt']);
    expect(readFileSync(desk.path('work/a.txt'), 'utf8')).toBe('new');
  });
});
