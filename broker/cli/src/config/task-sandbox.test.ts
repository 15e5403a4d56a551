import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { planExecutors } from '../up/plan/executor-plan.js';
import { checkConfig } from './config.js';
import { readLocalConfig } from './local-config.js';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'sandbox-keys-')));
mkdirSync(join(root, 'config'));
symlinkSync(homedir(), join(root, 'config/to-home'));
for (const folder of ['linked', 'keys']) mkdirSync(join(root, folder));
writeFileSync(join(root, 'keys/canary'), '');
symlinkSync('../keys/canary', join(root, 'linked/canary'));
afterAll(() => rmSync(root, { recursive: true }));

const places = {
  mode: 'user',
  config: `${root}/config/config.toml`,
  stateDir: `${root}/state`,
  socket: `${root}/run/s`,
};
const task = (keys: string) => `[[task]]\nname = "t"\ncommand = ["cat", "{file}"]\n${keys}\n`;
const planOf = (keys: string) => planExecutors(checkConfig(task(keys), places), 'info', {})[0];

test.each([
  [task('sandbox = { read = ["~"] }'), /task\[0\]\.sandbox\.read: .* contains the home/],
  [task('sandbox = { read = ["/"] }'), /contains the home/],
  [task('sandbox = { read = ["to-home"] }'), /contains the home/],
  [task('replace = false'), /task\[0\]\.replace: needs sandbox or gateway/],
  [task('sandbox = true\nworking_dir = "."'), /task\[0\]\.working_dir: .* contains reelhost's configuration/],
  [task('sandbox = { read = ["../state"] }'), /contains reelhost's state/],
  [task('sandbox = { read = ["../state/orders"] }'), /is a part of reelhost's state/],
  [task('sandbox = { read = ["../run"] }'), /contains reelhost's socket/],
  [task('sandbox = { read = ["/dev/dri"] }'), /processes or devices/],
  [task('sandbox = "true"'), /sandbox: must be true, false or a table/],
  [task('sandbox = { write = ["out"] }'), /sandbox\.write: unknown key/],
  [task('max_memory_gib = 0'), /max_memory_gib: must be a number of GiB above 0/],
  [
    '[[executor]]\nname = "own"\ncommand = ["x"]\nsandbox = true',
    /executor\[0\]\.sandbox: .*could queue an unconfined task/,
  ],
  [
    '[[task]]\nname = "t"\ngateway = "https://g"\ntoken_file = "t"\nsandbox = true',
    /sandbox: does not apply to a task with gateway/,
  ],
])('refuses %j', (text, message) => {
  expect(() => checkConfig(text, places)).toThrow(message);
});

test.each([
  ['sandbox = { read = ["../data"] }', '../data/keys/canary', true],
  ['sandbox = true\nworking_dir = "../data"', '../data/canary', true],
  ['sandbox = { read = ["../linked"] }', '../linked/canary', true],
  ['sandbox = { read = ["../keys"] }', '../linked/canary', true],
  ['sandbox = { read = ["../data"] }', '../data-keys/canary', false],
  ['sandbox = { read = ["../data/canary"] }', '../data/canary', false],
  ['working_dir = "../data"', '../data/canary', false],
])('%j with the token in %s is refused: %s', (keys, token, isRefused) => {
  const sent = `[[task]]\nname = "sent"\ngateway = "https://g"\ntoken_file = "${token}"\n`;
  const check = expect(() => checkConfig(task(keys) + sent, places));
  if (isRefused) check.toThrow(/^(?!.*canary).*task\[0\].* contains a key or token file.*move that file/s);
  else check.not.toThrow();
});

test('a task without the keys, or with sandbox = false, may run anywhere and gets no sandbox and no limit', () => {
  const { sandbox, max_memory_gib, max_processes } = planOf('working_dir = "~"').settings;
  expect([sandbox, max_memory_gib, max_processes]).toEqual([undefined, undefined, undefined]);
  expect(planOf('sandbox = false\nworking_dir = "~"')).toEqual(planOf('working_dir = "~"'));
});

test('the executor gets absolute paths and the names of the variables, whose values are on no command line', () => {
  const { settings, args } = planOf(
    'sandbox = { read = ["~/models", "tools"] }\nenv = { A = "canary" }\npass_env = ["B"]\nallow_env = ["C"]',
  );
  expect(settings.sandbox).toMatchObject({
    read: [`${homedir()}/models`, `${root}/config/tools`],
    variables: ['A', 'B', 'C'],
  });
  expect(args.join(' ')).not.toContain('canary');
});

test('the files to hide are on no command line, because a token_file may be a pasted token', () => {
  const watch =
    '[[watch]]\nfolder = "/in"\nout = "/out"\npreset = "web-1080p"\ngateway = "https://gateway.example.com"';
  const text = `${watch}\ntoken_file = "canary"\n[[task]]\nname = "ocr"\ncommand = ["cat"]\nsandbox = true`;
  const { args, settings } = planExecutors(checkConfig(text, places), 'info', {}).find(
    ({ name }) => name === 'task ocr',
  );
  expect(args.join(' ')).not.toContain('canary');
  expect(settings.sandbox.secrets).toEqual(expect.arrayContaining(['/etc/reelhost', `${root}/config/canary`]));
});

test('a host on demand also hides the keys of the tables that it does not serve', async () => {
  const tables = [
    task('sandbox = true'),
    '[bridge]\ngateway = "wss://gateway.example.com/v1/connect"\ndevice_id = "d"\ndevice_key = "/keys/device"',
    '[bencher]\nhost = "https://bencher.example.com"\nrunner = "r"\nkey_file = "/keys/runner"',
    '[[watch]]\nfolder = "/in"\nout = "/out"\npreset = "web-1080p"',
    'gateway = "https://gateway.example.com"\ntoken_file = "/keys/watch"',
  ];
  writeFileSync(places.config, tables.join('\n'), { mode: 0o600 });
  const { settings } = planExecutors(await readLocalConfig(places), 'info', {}).find(({ name }) => name === 'task t');
  expect(settings.sandbox.secrets).toEqual(expect.arrayContaining(['/keys/device', '/keys/runner', '/keys/watch']));
});
