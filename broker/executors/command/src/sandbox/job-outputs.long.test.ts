/** Where a sandboxed job's files go, and what it says about those that it drops. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, symlinkSync, truncateSync } from 'node:fs';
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
    ['paper-1.png', 'paper', 'docs/a', 0, 'paper-1.png'],
    ['paper_files/b.png', 'paper', 'docs', 0, 'paper_files'],
    ['my paper 1.png', 'my paper', 'link', 0, 'my paper 1.png'],
    ['logo.png', 'paper', 'docs', 1_000, 'logo.png'],
    ['logo.png', '../a', 'docs', 0, 'a in'],
  ])('warns of a hidden %s (out=%s, read %s, %d more files)', async (name, out, grant, more, named) => {
    const desk = await makeDesk();
    const image = desk.write(`docs/a/${name}`, 'image');
    for (let at = 0; at < more; at += 1) desk.write(`docs/a/other-${at}`);
    symlinkSync('docs', desk.path('link'));
    const args = { file: desk.write('docs/a/paper.md', `See ![this](${name}).`), out };
    const command = sh(`cat "${name}" >"$2.html" 2>/dev/null; :`, '{file}', '{out}');
    const run = (...read: string[]) =>
      desk.run(command, { args, sandbox: { read }, job: { cwd: desk.path('docs/a') } });
    const result = desk.path(`docs/a/${out}.html`);
    expect((await run(desk.path(grant))).result.warnings).toEqual([expect.stringContaining(`could not see ${named}`)]);
    await run(desk.path(grant), image);
    expect(readFileSync(result, 'utf8')).toBe('image');
  });

  test.each([
    [1, 'a.txt\nb.txt.gz.~1~\nlogo.png\n'],
    [501, 'a.txt\nlogo.png\n'],
  ])('shows its files beside the backups of %d earlier runs', async (runs, stdout) => {
    const desk = await makeDesk();
    desk.write('docs/logo.png');
    for (let run = 1; run <= runs; run += 1)
      for (const name of ['.a.txt.north', 'b.txt.gz']) desk.write(`docs/${name}.~${run}~`);
    const file = desk.write('docs/a.txt');
    const options = { args: { file, out: file }, flags: ['--working-dir', desk.path('docs')] };
    const { result } = await desk.run(sh('LC_ALL=C ls -A; echo >"$2.north"', '{file}', '{out}'), options);
    expect(result).toEqual({ exitCode: 0, stdout, stderr: '' });
  });

  test("is empty if it only collects results, and the job does not warn of other jobs' files", async () => {
    const desk = await makeDesk();
    for (const name of ['frame2.txt', 'frame10.png', 'frame1-2.png']) desk.write(`work/results/${name}`, 'other');
    const options = { args: { out: 'results/frame1' }, flags: ['--working-dir', desk.path('work')] };
    const script = 'cd results; ls -A; printf own >"$1.txt"; cat *.txt >"$1.pack"';
    expect((await desk.run(sh(script, '{out}'), options)).result).toEqual({ exitCode: 0, stdout: '', stderr: '' });
    expect(readFileSync(desk.path('work/results/frame1.pack'), 'utf8')).toBe('own');
  });

  test('accepts a document and a message that mention a hidden file', async () => {
    const text = 'The story goes on in ch10.md';
    const desk = await makeDesk();
    for (const name of ['ch10.md', 'ch10-001.png', 'ch1.html', 'art/a.png', 'ch1_files/a.png'])
      desk.write(`work/${name}`);
    symlinkSync('art', desk.path('work/pictures'));
    const script = 'cat "$1" >&2; cat pictures/a.png ch1_files/a.png && cat "$1" >"$2.html"';
    const { error } = await desk.run(sh(script, '{file}', '{out}'), {
      args: { file: desk.write('work/ch1.md', text), out: 'ch1' },
      sandbox: { read: [desk.path('work'), desk.path('work/ch1_files')] },
    });
    expect(error).toBeUndefined();
    expect(readFileSync(desk.path('work/ch1.html'), 'utf8')).toBe(text);
  });

  test.each(['paper', 'docs/paper', 'results/paper'])('keeps the path of out=%s, which is free again', async (out) => {
    const desk = await makeDesk();
    desk.write('work/docs/logo', 'logo ');
    const script = `set -eC; mkdir "$2"; cat docs/logo "$1" >"$2.html"; echo "$2"; cat ${out}.html`;
    const flags = ['--working-dir', desk.path('work'), '--replace', 'true'];
    for (const text of ['first', `second ${out}.html`]) {
      const args = { file: desk.write('work/docs/paper.md', text), out };
      const { result } = await desk.run(sh(script, '{file}', '{out}'), { args, flags });
      expect(result).toEqual({ exitCode: 0, stdout: `${desk.path('work')}/${out}\nlogo ${text}`, stderr: '' });
    }
  });

  test('shows a file that is replaced while the sandbox is built', async () => {
    const desk = await makeDesk();
    const move = `mv ${desk.write('next', 'new')} ${desk.write('work/logo', 'old')} 2>/dev/null`;
    desk.write('late/bwrap', `#!/bin/sh\n[ "$1" = --help ] || ${move}\nexec /usr/bin/bwrap "$@"\n`, 0o755);
    // A smaller file would be copied before.
    truncateSync(desk.path('work/logo'), 2 ** 27);
    const { result } = await desk.run(sh('cat logo', '{out}'), {
      args: { out: 'a' },
      flags: ['--working-dir', desk.path('work')],
      env: { REELHOST_SANDBOX_PATH: desk.path('late') },
    });
    expect(result).toEqual({ exitCode: 0, stdout: 'new', stderr: '' });
  });

  test('takes scratch files and outputs by relative paths from a program that starts there', async () => {
    const desk = await makeDesk();
    desk.write('work/a.txt', 'old');
    desk.write('work/a.log', 'old\0');
    const options = { args: { out: 'a' }, flags: ['--working-dir', desk.path('work')] };
    const { result } = await desk.run(sh('printf new >scratch; cp scratch a.txt; : >"$1.log"', '{out}'), options);
    expect(result.warnings.join('\n')).toMatch(
      /^not kept: scratch; .*\nreplaced a\.log \(backup: \S+\), a\.txt \(backup: \S+\) in /,
    );
    expect(readdirSync(desk.path('work')).sort()).toEqual([`.reelhost-kept-${process.getuid?.()}`, 'a.log', 'a.txt']);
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
      return error?.code ?? readFileSync(desk.path(`work/${options.args.out}.csv`), 'utf8');
    }
    return { folder: desk.path('work'), database, query };
  }

  test('and reads its log in a granted folder, unless out hides it', async () => {
    const { folder, database, query } = await liveShop();
    expect(await query(['shop.db', '.dump', '.quit'], [folder])).toBe('output_blocked');
    expect(await query(['shop.db'], [folder])).toBe('command_failed');
    expect(await query(['-readonly', '{file}'], [folder], { file: database })).toBe('7\n');
    expect(await query(['-readonly', '{file}'], [folder], { file: database, out: 'rows' })).toBe('7\n');
  });

  test('and reads its log, if the task names only the database', async () => {
    const { database, query } = await liveShop();
    expect(await query(['-readonly', 'shop.db'], [database])).toBe('7\n');
    expect(await query(['-readonly', database], [])).toBe('7\n');
  });
});
