import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { docBlock, requires, until } from '@reelhost/fixtures/harness';
import { beforeEach, expect, test, vi } from 'vitest';
import { backUpResults } from './task-backups.js';

/** The time of every file in an archive of npm. */
const NPM_SEC = 499_162_500;
let home: string;
const at = (name: string) => join(home, 'out', name);
const read = (name: string) => fs.readFileSync(at(name), 'utf8');
const names = (folder = '') => fs.readdirSync(at(folder)).sort();
const shell = (command: string) =>
  execFileSync('sh', ['-ec', command], { cwd: home, env: { ...process.env, HOME: home }, encoding: 'utf8' });

beforeEach(() => {
  home = fs.mkdtempSync(join(tmpdir(), 'task-backups-'));
  return () => {
    vi.restoreAllMocks();
    shell('chmod -R u+w .');
    fs.rmSync(home, { recursive: true });
  };
});

function write(name: string, text: string, seconds?: number): void {
  fs.mkdirSync(dirname(at(name)), { recursive: true });
  fs.writeFileSync(at(name), text);
  if (seconds !== undefined) fs.utimesSync(at(name), seconds, seconds);
}

/** Waits until the coarse clock of the file system has moved. */
async function tick(): Promise<void> {
  const now = (): bigint => {
    fs.writeFileSync(join(home, 'clock'), 'x');
    return fs.statSync(join(home, 'clock'), { bigint: true }).ctimeNs;
  };
  const start = now();
  await until(() => now() > start);
}

async function backUp(out = 'report'): Promise<string[]> {
  await tick();
  return (await backUpResults(at(out))).map((path) => path.slice(at('/').length));
}

test('an unchanged result is copied again only if its backup is gone', async () => {
  write('report.txt', 'one');
  write('report/page', 'one');
  expect([await backUp(), await backUp()]).toEqual([['.report.~1~', '.report.txt.~1~'], []]);
  shell('touch out/report/scratch; rm out/report/scratch');
  expect(await backUp()).toEqual([]);
  fs.rmSync(at('.report.~1~/page.~1~'));
  expect([await backUp(), read('.report.~2~/page.~2~')]).toEqual([['.report.~2~'], 'one']);
});

test.each([
  ['an archive', NPM_SEC],
  ['a wrong clock', 4_000_000_000],
])('a new version with the same size and the time of %s is kept', async (_, seconds) => {
  for (const text of ['one', 'two']) {
    write('report.txt', text, seconds);
    expect((await backUp()).map(read)).toEqual([text]);
  }
  expect(await backUp()).toEqual([]);
});

test('a new version is kept although only its folder was renamed into place', async () => {
  write('next/page', 'two', NPM_SEC);
  write('report/page', 'one', NPM_SEC);
  await backUp();
  shell('rm -r out/report; mv out/next out/report');
  await backUp();
  expect(read('.report.~2~/page.~2~')).toBe('two');
});

test('the backups of 0.9.0 stay, and a hidden one saves copying an unchanged file again', async () => {
  for (const name of ['report/old.csv', 'report.txt']) write(name, 'old');
  await tick();
  shell('cd out; cp -pR report .report.~4~; cp -p report.txt report.txt.~2~');
  write('report/new.csv', 'new');
  expect(await backUp()).toEqual(['.report.~5~', '.report.txt.~3~']);
  expect([names('.report.~4~'), names('.report.~5~'), read('report.txt.~2~')]).toEqual([
    ['old.csv'],
    ['new.csv.~5~'],
    'old',
  ]);
});

test('the longest names get backups, which do not replace each other', async () => {
  const long = ['1', '2'].map((end) => `report.${'ä'.repeat(123)}${end}`);
  for (const name of long) for (const path of [name, `report/${name}`]) write(path, name, NPM_SEC);
  const [folder = '', ...files] = await backUp();
  expect(files.map(read)).toEqual(long);
  expect(
    names(folder)
      .map((name) => read(`${folder}/${name}`))
      .sort(),
  ).toEqual(long);
  expect(await backUp()).not.toContain('.report.~2~');
});

test("two concurrent runs leave only complete backups, whose files carry the backup's number", async () => {
  write('report/page', 'old');
  const backups = (await Promise.all([1, 2].map(() => backUpResults(at('report'))))).flat();
  write('report/page', 'new');
  expect(names().map(at)).toEqual([...backups.sort(), at('report')]);
  for (const path of backups) expect(fs.readFileSync(`${path}/page${path.slice(-4)}`, 'utf8')).toBe('old');
});

test("an unfinished copy of an unknown process goes after a day, and a job's staging folder stays", async () => {
  const staging = '.reelhost-0123456789abcdef.partial';
  write(`${staging}/page`, '');
  write('.reelhost-0f8fad5b-d9cb-469f-a165-70867728950e.partial/page', '');
  write('.reelhost-000000000000-1-000000000000-00000000.partial', '');
  await backUp();
  expect(names()).toHaveLength(3);
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 25 * 3_600_000);
  await backUpResults(at('report'));
  expect(names()).toEqual([staging]);
});

test.runIf(requires('linux'))("the manual's command restores a folder with its links and permissions", async () => {
  for (const name of ['kept', 'page.csv', 'a b/deep/x', '.hidden', '.page.csv.~1~']) write(`report/${name}`, name);
  fs.writeFileSync(Buffer.from(at('report/caf\xe9'), 'latin1'), '');
  shell('cd out/report; ln -s page.csv latest.csv; ln -s /nowhere lost; ln -s "a b" dir; mkdir -m 750 empty');
  shell('cd out/report; chmod 555 "a b/deep"; chmod 751 . kept');
  await backUp();
  shell('cd out/report; echo two > page.csv; echo two > "a b/deep/x"; ln -sfn empty dir; ln -sfn /elsewhere lost');
  await backUp();
  shell('cd out/report; echo three > page.csv; chmod 700 empty; cp -a . ../../expected');
  await backUp();
  write('report/page.csv', 'four');
  await backUp();
  expect([names('.report.~3~'), names('.report.~4~')]).toEqual([['empty', 'page.csv.~3~'], ['page.csv.~4~']]);
  expect(shell("find out/.report.* ! -type d ! -name '*.~?~'")).toBe('');

  shell(docBlock('docs/reference/schedules-and-watches.md', 'restore-folder'));
  const listing = (folder: string) => shell(`cd ${folder}; find . -printf '%p %y %m %l\\n' | sort`);
  expect(listing('restored')).toBe(listing('expected'));
  expect(shell('diff -r --no-dereference expected restored')).toBe('');
});
