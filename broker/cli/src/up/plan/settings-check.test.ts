/** What `up --check`, `reload` and `doctor` say about the settings of watches and tasks, and which changes restart them. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { checkConfig } from '../../config/config.js';
import { runShort } from '../../short-program.js';
import { optionsOf } from '../../watch/flags.js';
import { feedOf } from '../../watch/jobs/feed.js';
import { checkReload } from './changes.js';
import { changesBetween } from './host-plan.js';
import { checkParts } from './part-check.js';
import { planParts } from './plan.js';

vi.mock('../../short-program.js');

function planOf(text: string) {
  const places = { mode: 'user' as const, config: join(dir, 'c.toml'), stateDir: '/s', socket: '/run/t.sock' };
  const config = checkConfig(text, places);
  const parts = planParts(config, 'info', { PATH: process.env.PATH });
  return { config, parts: parts.filter(({ settings }) => settings !== undefined) };
}

const watch = (keys: string) => `[[watch]]\nfolder = "/in"\n${keys}\n`;
const task = (keys: string, name = 't') => `[[task]]\nname = "${name}"\ncommand = ["echo", "{a}"]\n${keys}\n`;
const sent = (keys: string) => `[[task]]\nname = "t"\ngateway = "https://g.invalid"\ntoken_file = "token"\n${keys}\n`;
const ENCODE = 'out = "/out"\npreset = "audio"\ntoken_file = "token"';

test.each([
  [
    'out = "/out"\ncommand = ["-i", "{input}", "{out}.mkv"]',
    /^command must have \{in\} .*; \{input\} is no placeholder/,
  ],
  ['out = "/out"\ncommand = ["-i", "{in}", "same.mkv"]', /^command must have \{in\} and \{out\}/],
  ['out = "/out"\ncommand = ["sox", "{in}", "{out}.wav"]', /^command cannot run: .*declare sox as a \[\[task\]\]/],
  ['out = "/in/"\npreset = "audio"', /^out is the watched folder/],
  ['task = "t"\nargs = { file = "{input}" }', /^args must name the file .*\{input\} is no placeholder/],
  ['task = "t"\nargs = { file = "{in}", to = "{out}" }', /^args has \{out\}, which needs out$/],
  [
    'task = "t"\nout = "/out"\nargs = { file = "{in}", out = "{output}.xz" }',
    /^args must name the result .*\{output\}/,
  ],
  ['task = "t"\nout = "/out"\nargs = { file = "{in}", out = "{dest}" }', /^args must name the result .*\{dest\}/],
  [`${ENCODE}\ngateway = "https://g.invalid/?a=1"`, /^gateway must be an address/],
  [`${ENCODE}\ngateway = "https://g.invalid"\norg = " "`, /^org needs the name/],
])('the check and the watch find the same fault in %j, and name no flag', async (keys, fault) => {
  const { parts } = planOf(watch(keys));
  const [found] = await checkParts(parts);
  const reason = found.replace('watch in: ', '');
  expect(reason).toMatch(fault);
  expect(reason).not.toMatch(/--\w/);
  expect(() => feedOf({ ...parts[0].settings, attached: true })).toThrow(reason);
});

test.each([
  'out = "/in/done"\npreset = "audio"',
  'out = "/out"\ncommand = ["ffmpeg", "-i", "{in}", "-vf", "drawtext=text=%{pts}", "{out}.mkv"]',
  'task = "t"\nargs = { file = "{name}", pattern = "{id}.txt" }',
  'task = "t"\nout = "/out"\nargs = { file = "{in}", pattern = "{outline}.txt" }',
  'task = "t"\nout = "/out"\nargs = { file = "{in}", out = "{name}-{page}" }',
  'task = "t"\nout = "/out"\nargs = { file = "{in}", out = "%{host}.txt" }',
  'task = "t"\nout = "/out"\nargs = { file = "{in}", to = "{out}", out = "{title}.txt" }',
  'task = "t"',
])('a watch with %j has no fault', async (keys) => {
  expect(await checkParts(planOf(watch(keys)).parts)).toEqual([]);
});

test.each([
  ['task = "t"', '', ['watch in: args must have "a", which the task t needs']],
  ['task = "t"\nargs = { b = "{in}" }', '', ['watch in: args must have "a", which the task t needs']],
  ['task = "t"\nargs = { a = "{in}" }', '', []],
  ['task = "t"', 'defaults = { a = 1 }', []],
  ['task = "of-an-executor"', '', []],
])('a watch with %j must give its task, which has %j, each required argument', async (keys, taskKeys, faults) => {
  expect(await checkParts(planOf(task(taskKeys) + watch(keys)).parts)).toEqual(faults);
});

test.each([
  ['sead = 2', ['watch in: args has "sead", but the task t takes "seed"; correct the key, or give "seed" too']],
  ['seed = 2, seeds = 5', []],
  ['comment = "first"', []],
])('a watch with the argument %s leaves no default in force by a misspelling', async (keys, faults) => {
  const train = '[[task]]\nname = "t"\ncommand = ["echo", "{file}", "{seed}"]\ndefaults = { seed = 1 }\n';
  const config = train + watch(`task = "t"\nargs = { file = "{in}", ${keys} }`);
  expect(await checkParts(planOf(config).parts)).toEqual(faults);
});

test('a reload checks an unchanged watch if its task needs another argument', async () => {
  const [before, after] = ['defaults = { a = 1 }', ''].map((keys) => planOf(task(keys) + watch('task = "t"')));
  await expect(checkReload(before, after)).rejects.toThrow('watch in: args must have "a"');
});

test.each([
  [{ out: '/in', preset: 'audio' }, '--out is the watched folder'],
  [{ preset: 'audio' }, '--out is missing'],
  [{ task: 't', args: '{"a":"{in}","b":"{out}"}' }, '--args has {out}, which needs --out'],
  [{ out: '/out', preset: 'audio', caFile: 'ca.pem' }, '--ca-file needs --gateway'],
])('a watch with the flags %j names its flag', (flags, fault) => {
  expect(() => feedOf(optionsOf('/in', [], { atOnce: 1, ...flags }))).toThrow(fault);
});

test('flags and a table give a watch the same settings and the same identity', () => {
  const keys =
    'task = "t"\nout = "/out"\nargs = { b = "{in}", a = 1 }\next = ["*.WAV"]\nsettle_sec = 9\ntimeout_sec = 60';
  const [{ settings }] = planOf(watch(keys)).parts;
  const flags = { task: 't', out: '/out', args: '{"b":"{in}","a":1}', ext: ['wav'], settle: 9_000, timeout: 60_000 };
  const options = optionsOf('/in', [], { atOnce: 1, ...flags });
  expect(settings).toMatchObject(JSON.parse(JSON.stringify(options)));
  expect(feedOf(settings).key).toEqual(['--task', 't', '{"b":"{in}","a":1}']);
});

test.each([
  [task('defaults = { b = 1 }'), 'defaults has "b", but the command has no {b}'],
  [task('defaults = { a = [1] }'), 'defaults must give "a" a string, a number or a boolean'],
  [task('working_dir = "/gone"'), 'its working_dir /gone is not a folder'],
  [sent('ca_file = "token"'), expect.stringMatching(/ca_file .* holds no certificate/)],
])('finds the fault of %j, which leaves the configuration readable', async (text, fault) => {
  writeFileSync(join(dir, 'token'), 'a-token', { mode: 0o600 });
  const faults = await checkParts(planOf(text).parts);
  expect(faults.map((each) => each.replace('task t: ', ''))).toEqual([fault]);
});

test.each([
  ['token_file = "token"', []],
  ['token_file = "gone"', [expect.stringMatching(/^watch in: the file of token_file cannot be read/)]],
  ['token_file = "token"\nca_file = "token"', [expect.stringMatching(/^watch in: ca_file: .* no PEM certificate/)]],
])('checks the files of a watch with %j', async (keys, faults) => {
  writeFileSync(join(dir, 'token'), 'a-token', { mode: 0o600 });
  const table = watch(`out = "/out"\npreset = "audio"\ngateway = "https://g.invalid"\n${keys}`);
  expect(await checkParts(planOf(table).parts)).toEqual(faults);
});

test('does not wait for a token in a pipe, which would block a running host', async () => {
  execFileSync('mkfifo', [join(dir, 'pipe')]);
  const tables = sent('') + watch(`${ENCODE}\ngateway = "https://g.invalid"`);
  expect(await checkParts(planOf(tables.replaceAll('"token"', '"pipe"')).parts)).toEqual([]);
});

test('checks twenty tasks and a fleet task without another Node', async () => {
  writeFileSync(join(dir, 'token'), 'a-token', { mode: 0o600 });
  const tasks = Array.from({ length: 20 }, (_, at) => task('defaults = { a = 2027-01-31 }', `t${at}`));
  expect(await checkParts(planOf(tasks.join('') + sent('')).parts)).toEqual([]);
  expect(runShort).not.toHaveBeenCalled();
});

test.each([
  [task, 'uses = ["gpu"]\nexclusive = true\nretries = 2\nconcurrency = 4', []],
  [task, 'sandbox = false\noffer = false', []],
  [sent, 'uses = ["gpu"]\nexclusive = true\nretries = 2\nconcurrency = 4\nignore_pause = true', []],
  [task, 'timeout_sec = 5', ['task t']],
  [task, 'ignore_pause = true', ['task t']],
  [sent, 'labels = ["fast"]', ['task t']],
])('case %#: a reload restarts a task only for the keys that it receives', (table, keys, restarted) => {
  const [before, after] = ['', keys].map((each) => planOf(`[resources]\ngpu = 1\n${table(each)}`));
  expect(changesBetween(before, after).restarted).toEqual(restarted);
});
