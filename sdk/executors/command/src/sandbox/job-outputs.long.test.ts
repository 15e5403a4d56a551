/** Where a sandboxed job's files go, and what it says about those that it drops. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, onTestFinished, test } from 'vitest';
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

describe.runIf(isUsable && requires('program:sqlite3'))('a query leaves a live database in its place', SLOW, () => {
  async function liveShop() {
    const desk = await makeDesk();
    const database = desk.path('work/shop.db');
    const writer = spawn('sqlite3', [database]);
    onTestFinished(() => void writer.kill());
    writer.stdin.write('create table t(a);\n.once /dev/null\npragma journal_mode=wal;\n');
    writer.stdin.write('insert into t values(7); select 1;\n');
    await once(writer.stdout, 'data');
    const inodes = () => ['', '-wal', '-shm'].map((ending) => statSync(database + ending).ino);
    async function query(words: string[], read: string[], args = {}) {
      const before = inodes();
      const command = sh('out=$1; shift; sqlite3 "$@" "select a from t" >"$out.csv"', '{out}', ...words);
      const options = { args: { out: 'shop', ...args }, sandbox: { read }, flags: ['--replace', 'true'] };
      const { error } = await desk.run(command, options);
      expect(inodes()).toEqual(before);
      return error?.code ?? readFileSync(desk.path('work/shop.csv'), 'utf8');
    }
    return { folder: desk.path('work'), database, query };
  }

  test('and reads its log, if its folder is granted', async () => {
    const { folder, database, query } = await liveShop();
    expect(await query(['shop.db'], [folder])).toBe('7\n');
    expect(await query(['-readonly', '{file}'], [folder], { file: database })).toBe('7\n');
  });

  test('and fails, if the task names only the database', async () => {
    const { database, query } = await liveShop();
    expect(await query(['-readonly', 'shop.db'], [database])).toBe('output_blocked');
    expect(await query(['-readonly', database], [])).toBe('output_blocked');
  });
});
