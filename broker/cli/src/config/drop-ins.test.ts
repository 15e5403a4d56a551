import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { planExecutors } from '../up/plan/executor-plan.js';
import { readConfig } from './config.js';
import { changedFile, editedFile } from './config-source.js';
import { readLocalConfig } from './local-config.js';

const task = (name: string, keys = '') => `[[task]]\nname = "${name}"\ncommand = ["true"]\n${keys}\n`;
const executor = (name: string, keys = '') => `[[executor]]\nname = "${name}"\ncommand = ["true"]\n${keys}\n`;
const names = ({ executor, task }) => [...executor, ...task].map(({ name }) => name);

function folderWith(files: Record<string, string>) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'rh-drop-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const dir = join(root, 'etc/config.d');
  mkdirSync(dir, { recursive: true });
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  const config = join(root, 'etc/config.toml');
  return { dir, paths: { mode: 'user', config, stateDir: `${root}/state`, socket: `${root}/run/s` } as const };
}

test('config.toml keeps a name, then the first file, and the other file is left out whole', async () => {
  const { dir, paths } = folderWith({
    '../config.toml': task('main'),
    'c.toml': task('c') + executor('stt'),
    'b.toml': executor('stt') + task('stt'),
    'a.toml': task('a') + task('main'),
    'empty.toml': '',
    '.#b.toml': task('lock'),
    'b.toml.dpkg-old': task('old'),
  });
  const config = await readConfig(paths);
  expect(names(config)).toEqual(['stt', 'main', 'stt']);
  expect(config.faultyFiles.map(({ reason }) => reason)).toEqual([
    `${dir}/a.toml is invalid: task[1].name: main is already defined in ${paths.config}`,
    `${dir}/c.toml is invalid: executor[0].name: stt is already defined in ${dir}/b.toml`,
  ]);
});

test.each([
  ['is not TOML', '[[task]\n', ', line 1, column'],
  ['has another table', `${task('x')}[resources]\ngpu = 1`, 'resources: is not allowed here'],
  ['has a key of the host', `state_dir = "/x"\n${task('x')}`, 'state_dir: is not allowed here'],
  ['has a wrong key', task('x') + task('y', 'retrys = 1'), 'task[1].retrys: unknown key; did you mean retries?'],
  ['has a single table', '[task]\nname = "x"', 'task: must be written as [[task]]'],
  ['uses an unknown resource', task('x', 'uses = ["tape"]'), 'task[0].uses: '],
  ['offers a task of another file', executor('x', 'offer = ["acme.main.v1"]'), 'is also the name of a [[task]]'],
  ['shows the configuration to a sandbox', task('x', 'sandbox = { read = [".."] }'), 'task[0].sandbox.read: '],
])('a file that %s is faulty alone', async (_, text, reason) => {
  const main = `[resources]\ncpu = 2\n${task('acme.main.v1')}`;
  const { dir, paths } = folderWith({ '../config.toml': main, 'a.toml': text, 'b.toml': task('b', 'uses = ["cpu"]') });
  const config = await readConfig(paths);
  expect(names(config)).toEqual(['acme.main.v1', 'b']);
  expect(config.faultyFiles).toEqual([{ file: `${dir}/a.toml`, reason: expect.stringContaining(reason) }]);
  expect(config.faultyFiles[0].reason).toContain(`${dir}/a.toml`);
});

test('only a regular file that no other user can write is read', async () => {
  const { dir, paths } = folderWith({ '../config.toml': '', '../linked': task('linked'), 'open.toml': task('open') });
  chmodSync(`${dir}/open.toml`, 0o666);
  symlinkSync('../linked', `${dir}/link.toml`);
  symlinkSync('../gone', `${dir}/gone.toml`);
  execFileSync('mkfifo', [`${dir}/pipe.toml`]);
  const config = await readConfig(paths);
  expect(names(config)).toEqual(['linked']);
  expect(config.faultyFiles.map(({ reason }) => reason)).toEqual([
    `${dir}/gone.toml is a link to a missing file`,
    `${dir}/open.toml can be written by other users (mode 0666): chmod go-w ${dir}/open.toml`,
    `${dir}/pipe.toml is not a regular file`,
  ]);
  chmodSync(dir, 0o777);
  expect(names(await readConfig(paths))).toEqual([]);
});

test('only config.toml has the folder, also if it does not exist', async () => {
  const { dir, paths } = folderWith({ '../worker.toml': task('worker'), 'a.toml': executor('a') });
  expect(names(await readConfig({ ...paths, config: join(dir, '../worker.toml') }))).toEqual(['worker']);
  expect((await readLocalConfig(paths)).executor).toMatchObject([{ name: 'ffmpeg' }, { name: 'a', working_dir: dir }]);
});

test('paths are relative to the file, and a sandbox hides the folder', async () => {
  const text = executor('a', 'working_dir = "../a"') + task('b', 'sandbox = { read = ["../models"] }');
  const { dir, paths } = folderWith({ '../config.toml': '', 'a.toml': text });
  const sandbox = { read: [join(dir, '../models')], secrets: expect.arrayContaining([dir]) };
  expect(planExecutors(await readConfig(paths), 'info', {})).toMatchObject([
    { workingDir: join(dir, '../a') },
    { workingDir: dir, settings: { sandbox } },
  ]);
});

test('an added, edited or removed file is a change, and a faulty one that stays is none', async () => {
  const { dir, paths } = folderWith({ '../config.toml': '', 'a.toml': task('a'), 'open.toml': '' });
  chmodSync(`${dir}/open.toml`, 0o666);
  for (const [name, change] of [
    ['b.toml', (file) => writeFileSync(file, '')],
    ['a.toml', (file) => writeFileSync(file, task('b'))],
    ['a.toml', (file) => rmSync(file)],
    ['open.toml', (file) => chmodSync(file, 0o644)],
  ] as const) {
    const { source } = await readConfig(paths);
    expect([changedFile(source), editedFile(source)]).toEqual([undefined, undefined]);
    change(join(dir, name));
    expect([changedFile(source), editedFile(source)]).toEqual([join(dir, name), join(dir, name)]);
  }
});
