/** Every command, `up` and a host on demand use the directory that `state_dir` names. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type Owner, test } from '../../tests/owner.js';
import { readLocalConfig } from '../config/local-config.js';
import { defaultStateDir, hostPaths } from '../config/paths.js';
import { sandboxOf } from '../config/task-sandbox.js';
import { digest } from '../watch/records/identity.js';

const KEY = 'state_dir = "~/own"\n';
const PATHS = 'reelhost paths --json';
const TASKS = `[[task]]
name = "paths"
command = ["sh", "-c", "${PATHS}; echo \\"variable=$REELHOST_STATE_DIR\\" >&2"]
[[task]]
name = "copy"
command = ["sh", "-c", 'basename "$1" >> "$HOME/runs"; grep -qv bad "$1" && cp "$1" "$2.txt"', "sh", "{file}", "{out}"]
`;
const WATCH = ['watch', 'in', '--task', 'copy', '--out', 'out', '--settle', '50ms'];

const json = async (owner: Owner, ...args: string[]) => JSON.parse((await owner.run(...args, '--json')).out);
const shell = (owner: Owner, script: string) => owner.spawn('sh', '-c', script).ended;
const stop = (owner: Owner, ...flags: string[]) => owner.ok('stop', '--now', '--wait', ...flags);
const stranded = async (owner: Owner) =>
  (await json(owner, 'doctor')).checks.find(({ code }) => code === 'stranded') as { message: string; fix: string };

test('--state-dir comes first, then the key, then the variable, and only the key of the host counts', async ({
  owner,
}) => {
  const stateDir = async (command: string) => JSON.parse((await shell(owner, command)).out).stateDir;
  const variable = `REELHOST_STATE_DIR=~/variable ${PATHS}`;
  owner.configure(KEY);
  expect(await stateDir(variable)).toBe(`${owner.dir}/own`);
  expect(await stateDir(`${variable} --state-dir flag`)).toBe(`${owner.dir}/flag`);
  owner.configure('"state_dir" = “beside”\r\n[[task]\r\n');
  expect(await stateDir(variable)).toBe(`${owner.dir}/home/config/beside`);
  for (const other of [`# ${KEY}`, `[task.env]\n${KEY}`, `[task.env]\n${KEY}not TOML`]) {
    owner.configure(other);
    expect(await stateDir(variable)).toBe(`${owner.dir}/variable`);
  }
  // A configuration from a pipe can be read only once.
  const piped = await shell(owner, `echo '${KEY}mistake = 1' | reelhost up --check --config /dev/stdin`);
  expect(piped).toMatchObject({ code: 78, err: expect.stringContaining('mistake') });
});

test('what is added while `up` is down is there when it starts, and a stopped host can be read', async ({ owner }) => {
  owner.configure(KEY);
  await owner.ok('pause', '--queue', 'night');
  const id = await owner.ok('submit', '--queue', 'night', '--', 'sh', '-c', 'echo job >> runs');
  await owner.ok('schedules', 'add', '--name', 'yearly', '--cron', '0 3 1 7 *', '--', 'true');
  await stop(owner);
  expect((await json(owner, 'status')).pauses).toMatchObject([{ name: 'night' }]);
  expect(await owner.job(id)).toMatchObject({ id });
  expect(await owner.ok('logs')).toContain('starts on demand');
  const cached = `own/source-cache/${'a'.repeat(64)}`;
  owner.write(cached, 'source');
  await owner.ok('cache', 'clear');
  expect(existsSync(join(owner.dir, cached))).toBe(false);

  await owner.up();
  expect(await owner.ok('schedules', 'list')).toContain('yearly');
  expect(owner.runs()).toEqual([]);
  await owner.ok('resume', '--queue', 'night');
  await owner.ok('wait', id);
  expect(owner.runs()).toEqual(['job']);
  expect(existsSync(owner.places.stateDir)).toBe(false);

  owner.configure('');
  expect(await owner.run('reload')).toMatchObject({
    code: 78,
    err: expect.stringContaining('state_dir cannot change'),
  });
  for (const rest of ['mistake = 1', 'not TOML']) {
    owner.configure(`${rest}\n${KEY}`);
    expect(await json(owner, 'status')).toMatchObject({ stateDir: `${owner.dir}/own`, up: { alive: true } });
  }
  await stop(owner);
  expect(await json(owner, 'status')).toMatchObject({ stateDir: `${owner.dir}/own`, state: 'not_running' });
});

test('a command warns when it reads the default directory because the key cannot be used', async ({ owner }) => {
  const warning = `cannot be used, so this command may use ${owner.places.stateDir};`;
  owner.configure('state_dir = /no/quotes\n');
  for (const command of ['paths', 'status', 'jobs', 'logs', 'schedules list', 'cache clear', 'pause'])
    expect((await owner.run(...command.split(' '))).err, command).toContain(warning);
  expect((await owner.run('paths', '--state-dir', 'flag')).err).toBe('');
  owner.configure(`${KEY}not TOML`);
  expect((await owner.run('paths')).err).toBe('');
});

test("a job's commands reach its own host, and the gateway's folder stays", async ({ owner }) => {
  const seenBy = async (flags: string[], ...job: string[]) => {
    const { out, err } = await owner.run('submit', ...flags, '--follow', ...job);
    return { stateDir: /"stateDir": ?"(.*?)"/.exec(out)?.[1], variable: /variable=(.*)/.exec(out + err)?.[1] };
  };
  owner.configure(KEY + TASKS);
  owner.write('other.toml', `state_dir = "other"\n${TASKS}`);
  for (const [name, flags, variable] of [
    ['own', [], ''],
    ['flag', ['--state-dir', 'flag'], `${owner.dir}/flag`],
  ] as const) {
    const stateDir = `${owner.dir}/${name}`;
    expect(await seenBy([...flags], 'paths')).toEqual({ stateDir, variable });
    expect(await seenBy([...flags], '--', 'sh', '-c', PATHS)).toMatchObject({ stateDir });
    const inner = await seenBy([...flags], '--', 'sh', '-c', `REELHOST_HOME=~/inner ${PATHS}`);
    expect(inner.stateDir).toBe(`${owner.dir}/inner/state`);
    await stop(owner, '--state-dir', stateDir);
  }
  await owner.start('up', '--config', 'other.toml').says('broker.ready');
  expect(await seenBy(['--socket', owner.places.socket], '--', 'sh', '-c', PATHS)).toMatchObject({
    stateDir: `${owner.dir}/other`,
  });
  expect((await owner.run('gateway', 'devices')).err).toContain(`${owner.places.stateDir}/gateway`);
});

test('a sandbox still hides the default directory, which holds the tokens of a gateway', async ({ owner }) => {
  owner.configure('state_dir = "own"\n[[task]]\nname = "a"\ncommand = ["true"]\nsandbox = true\n');
  const config = await readLocalConfig(hostPaths({ config: `${owner.dir}/home/config/config.toml` }));
  expect(config.stateDir).toBe(`${owner.dir}/home/config/own`);
  expect(sandboxOf(config.task[0], config)?.secrets).toContain(defaultStateDir());
});

test('waiting jobs and schedules in the default directory are named, and the advice reaches them', async ({
  owner,
}) => {
  await owner.ok('submit', '--wait', '--', 'true');
  await owner.ok('pause', '--queue', 'night');
  const id = await owner.ok('submit', '--queue', 'night', '--', 'sh', '-c', 'echo job >> runs');
  await owner.ok('schedules', 'add', '--name', 'yearly', '--cron', '0 3 1 7 *', '--', 'true');
  await stop(owner);

  owner.configure(KEY);
  const text = `${owner.places.stateDir} has 1 waiting job and 1 schedule`;
  expect((await owner.run('submit', '--wait', '--', 'true')).err).toContain(text);
  await (await owner.up()).says(text);
  const { message, fix } = await stranded(owner);
  expect(message).toContain(text);
  const flags = fix.slice(fix.indexOf('--state-dir')).split(' ');
  try {
    expect(await owner.ok('jobs', id, ...flags)).toContain('night');
    await owner.ok('schedules', 'remove', 'yearly', ...flags);
    await owner.ok('resume', '--queue', 'night', ...flags);
    await owner.ok('submit', ...flags, '--wait', '--', 'true');
    await owner.ok('wait', id, ...flags);
  } finally {
    await owner.run('stop', '--now', '--wait', ...flags);
  }
  expect(owner.runs()).toEqual(['job']);
  // The journal now has only history, and this host was left alone.
  expect(await stranded(owner)).toBeUndefined();
  expect(await json(owner, 'status')).toMatchObject({ stateDir: `${owner.dir}/own`, up: { alive: true } });
});

test('pauses in the default directory are named, although nothing waits there', async ({ owner }) => {
  const { stateDir } = owner.places;
  await owner.ok('pause', '--state-dir', stateDir);
  await owner.ok('pause', '--state-dir', stateDir, '--queue', 'night');
  owner.configure(KEY);
  expect((await owner.run('submit', '--wait', '--', 'true')).err).toContain(`${stateDir} has 2 pauses`);
  await stop(owner);
});

test('a watch that was started by hand keeps its records when the key appears', async ({ owner }) => {
  const once = (...flags: string[]) => owner.run(...WATCH, '--once', ...flags);
  const former = join(owner.places.stateDir, 'watched');
  const stored = () => readdirSync(former).map((name) => readFileSync(join(former, name), 'utf8'));
  owner.configure(TASKS);
  // The later file sorts first, so only the former claims give each file its own result again.
  owner.write('in/a.pdf', 'pdf');
  await once();
  owner.write('in/a.doc', 'doc');
  owner.write('in/failed.pdf', 'bad');
  await once();
  await stop(owner);
  expect(owner.runs().sort()).toEqual(['a.doc', 'a.pdf', 'failed.pdf']);
  const before = stored();

  owner.configure(KEY + TASKS);
  owner.remove('runs');
  owner.write('in/new.pdf', 'new');
  expect((await owner.ok(...WATCH, '--mark-done', '--dry-run')).match(/\w+\.(?:pdf|doc)/g)).toEqual(['new.pdf']);
  expect(existsSync(join(owner.dir, 'own/watched'))).toBe(false);
  // The same files under another output folder belong to a new watch, which must still hear of the failure.
  const moved = await owner.run(...WATCH.with(5, 'moved'), '--mark-done', '--dry-run');
  expect(moved.err).toContain('failed.pdf is not marked');
  await once();
  expect(owner.runs()).toEqual(['new.pdf']);
  owner.write('in/a.doc', 'edited');
  await once('--retry');
  await once();
  expect(owner.runs().sort()).toEqual(['a.doc', 'failed.pdf', 'new.pdf']);
  expect(['a', 'a-doc'].map((name) => readFileSync(join(owner.dir, `out/${name}.txt`), 'utf8'))).toEqual([
    'pdf',
    'edited',
  ]);
  expect(stored()).toEqual(before);

  owner.configure(`state_dir = "~/own\n${TASKS}`);
  expect(await once()).toMatchObject({ code: 78, err: expect.stringContaining('cannot find its records') });
  owner.configure(KEY + TASKS);

  // A directory that a flag names begins without records, as ever.
  await stop(owner);
  owner.remove('runs');
  await once('--state-dir', 'flag');
  await stop(owner, '--state-dir', 'flag');
  expect(owner.runs()).toHaveLength(4);
});

test('such a watch still knows that its output folder was on a disk which is not mounted now', async ({ owner }) => {
  owner.configure(TASKS);
  owner.write('in/.keep');
  await owner.ok(...WATCH, '--once');
  await stop(owner);
  const out = join(owner.dir, 'out');
  writeFileSync(join(owner.places.stateDir, 'watched', `${digest(out)}.mount`), `${out}\n`);
  owner.configure(KEY + TASKS);
  expect((await owner.run(...WATCH, '--once')).err).toContain(`nothing is mounted on ${out}`);
});
