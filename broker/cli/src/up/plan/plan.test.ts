import { expect, it } from 'vitest';
import { checkConfig } from '../../config/config.js';
import { planParts } from './plan.js';

const places = {
  mode: 'user' as const,
  config: '/e/config.toml',
  stateDir: '/var/lib/reelhost',
  socket: '/run/t.sock',
};

/** What follows each --allow-store in the arguments of a part. */
function storesFor(text: string, part: string): string[] {
  const plan = planParts(checkConfig(text, places), 'info', {}).find(({ name }) => name === part);
  return plan?.args.filter((_word, at) => plan.args[at - 1] === '--allow-store') ?? [];
}

it('our own executors may reach the stores that the operator names, programs of others get no flag', () => {
  const text = 'allow_stores = ["minio.lan:9000", "10.0.0.0/8"]\n[[executor]]\nname = "ffmpeg"\n';
  expect(storesFor(text, 'executor ffmpeg')).toEqual(['minio.lan:9000', '10.0.0.0/8']);
  expect(storesFor(`${text}[[executor]]\nname = "mine"\ncommand = ["/opt/mine"]`, 'executor mine')).toEqual([]);
});

it("limits the young generation of the built-in ffmpeg executor, and passes no flag of Node to another's program", () => {
  const argsOf = (more: string) =>
    planParts(checkConfig(`[[executor]]\nname = "ffmpeg"\n${more}`, places), 'info', {}).find(
      ({ name }) => name === 'executor ffmpeg',
    )?.args;
  expect(argsOf('')?.slice(0, 3)).toEqual(['--max-semi-space-size=1', expect.stringMatching(/\.js$/), 'executor']);
  expect(argsOf('command = ["/opt/mine", "-v"]')).toEqual(['-v']);
});

it.each(['low', 'lowest'])('the built-in ffmpeg executor gets the [guest] priority %s', (priority) => {
  const config = checkConfig(`[[executor]]\nname = "ffmpeg"\n[guest]\npriority = "${priority}"\n`, places);
  const { args } = planParts(config, 'info', {}).find(({ name }) => name === 'executor ffmpeg');
  expect(args[args.indexOf('--priority') + 1]).toBe(priority);
});

it('with insecure_dev, stores on this computer are open as well, and only then', () => {
  const text = (dev: boolean): string =>
    `[bridge]\ngateway = "ws://127.0.0.1:1"\ninsecure_dev = ${dev}\ndevice_id = "d"\ndevice_key = "k"\n[[executor]]\nname = "ffmpeg"`;
  expect(storesFor(text(true), 'executor ffmpeg')).toContain('http://127.0.0.1:*');
  expect(storesFor(text(false), 'executor ffmpeg')).toEqual([]);
});

it('the bridge gets the job types that the operator names', () => {
  const text =
    '[bridge]\ngateway = "wss://g.example"\ndevice_id = "d"\ndevice_key = "k"\njob_types = ["audio.waveform", "x"]';
  const plan = planParts(checkConfig(text, places), 'info', {}).find(({ name }) => name === 'bridge');
  expect(plan?.args.join(' ')).toContain('--job-type audio.waveform --job-type x');
  expect(() => checkConfig(`${text.slice(0, -2)} y"]`, places)).toThrow('bridge.job_types[1]: must be letters');
});

it('work for a remote gateway requires a sandbox, unless the environment decides', () => {
  const text = (dev: boolean): string =>
    `[bridge]\ngateway = "${dev ? 'ws://127.0.0.1:1' : 'wss://g.example'}"\ninsecure_dev = ${dev}\ndevice_id = "d"\ndevice_key = "k"\n[[executor]]\nname = "ffmpeg"`;
  const modeFor = (config: string, env: NodeJS.ProcessEnv = {}): string | undefined =>
    planParts(checkConfig(config, places), 'info', env).find(({ kind }) => kind === 'executor')?.env[
      'REELHOST_SANDBOX'
    ];
  expect(modeFor(text(false))).toBe('required');
  expect(modeFor(text(true))).toBe('auto');
  expect(modeFor('[[executor]]\nname = "ffmpeg"')).toBe('auto');
  expect(modeFor(text(false), { REELHOST_SANDBOX: 'auto' })).toBe('auto');
});

it("an executor's Python is unbuffered unless its env says otherwise, and a task's is not", () => {
  const text = `[[executor]]\nname = "a"\ncommand = ["a"]
[[executor]]\nname = "b"\ncommand = ["b"]\nenv = { PYTHONUNBUFFERED = "" }
[[task]]\nname = "c"\ncommand = ["c"]`;
  const parts = planParts(checkConfig(text, places), 'info', { PYTHONUNBUFFERED: 'of the host' });
  const valueIn = (part) => parts.find(({ name }) => name === part).env['PYTHONUNBUFFERED'];
  expect(['executor a', 'executor b', 'task c'].map(valueIn)).toEqual(['1', '', undefined]);
});

it('an executor is killed 5 s after the grace of its jobs', () => {
  const own = '[[executor]]\nname = "mine"\ncommand = ["/opt/mine"]\n';
  const limitFor = (text: string) => planParts(checkConfig(text, places), 'info', {}).at(-1)?.stopWithinMs;
  expect([limitFor(own), limitFor(`${own}stop_sec = 60`)]).toEqual([15_000, 65_000]);
});

it('two components that would have the same name get different names', () => {
  const watch = '[[watch]]\nfolder = "in"\npreset = "audio"\nout = ';
  const plans = planParts(checkConfig(`${watch}"/a"\n${watch}"/b"`, places), 'info', {});
  expect(plans.map(({ name }) => name)).toEqual(['broker', 'executor ffmpeg', 'watch in', 'watch in 2']);
});

it('only a watch that encodes on a host without an ffmpeg table gets an executor, which needs no sandbox', () => {
  const bridge = '[bridge]\ngateway = "wss://g.invalid"\npool_credential_file = "c"\n';
  const watch = `${bridge}[[watch]]\nfolder = "in"\nout = "/o"\n`;
  const executors = (keys: string) =>
    planParts(checkConfig(watch + keys, places), 'info', {})
      .filter(({ kind }) => kind === 'executor')
      .map(({ name, env }) => [name, env['REELHOST_UP_ONLY_LOCAL'], env['REELHOST_SANDBOX']].join());
  const table = 'preset = "audio"\n[[executor]]\nname = "ffmpeg"\n';
  expect(executors('task = "t"')).toEqual([]);
  expect(executors(table)).toEqual(['executor ffmpeg,,required']);
  expect(executors(`${table}command = ["own"]`)).toEqual(['executor ffmpeg,,']);
  for (const keys of ['preset = "audio"', 'command = ["-i", "{in}", "{out}.mkv"]'])
    expect(executors(keys)).toEqual(['executor ffmpeg,1,auto']);
});

it('a watched folder gets its table as one value, and no key as a flag', () => {
  const text = '[[watch]]\nfolder = "in"\nout = "/o"\n';
  const plan = planParts(checkConfig(`${text}command = ["-i", "{in}", "{out}.mkv"]`, places), 'info', {}).at(-1);
  expect(plan).toMatchObject({ name: 'watch in', kind: 'watch', vital: false });
  expect(plan?.args.slice(-2)).toEqual(['--attached', '/e/in']);
  expect(plan?.settings).toMatchObject({
    folder: '/e/in',
    out: '/o',
    at_once: 1,
    command: ['-i', '{in}', '{out}.mkv'],
  });
  expect(() => checkConfig(text, places)).toThrow('watch[0]: give either preset or command');
  expect(() => checkConfig(`${text}preset = "web"`, places)).toThrow('watch[0].preset');
});

it('a watch gets its settle_sec', () => {
  const text = '[[watch]]\nfolder = "in"\nout = "/o"\npreset = "audio"\nsettle_sec = ';
  const plan = planParts(checkConfig(`${text}300`, places), 'info', {}).at(-1);
  expect(plan?.settings).toMatchObject({ settle_sec: 300 });
  for (const wrong of ['0', '-1', '"5m"'])
    expect(() => checkConfig(text + wrong, places)).toThrow('watch[0].settle_sec');
});

it('exclude gives a watch its patterns, and refuses one that could never match', () => {
  const text = '[[watch]]\nfolder = "in"\nout = "/o"\npreset = "audio"\nexclude = ';
  const plan = planParts(checkConfig(`${text}["a,b", "-*"]`, places), 'info', {}).at(-1);
  expect(plan?.settings).toMatchObject({ exclude: ['a,b', '-*'] });
  for (const wrong of ['[""]', '["a/b"]', '"Extras"'])
    expect(() => checkConfig(text + wrong, places)).toThrow('watch[0].exclude');
});

it('backup = false turns off the backups of a watch, and the replace of its task does not', () => {
  const task = '[[task]]\nname = "t"\ncommand = ["cp", "{file}", "{out}"]\nsandbox = true\nreplace = true\n';
  const isOff = (key: string) =>
    planParts(checkConfig(`${task}[[watch]]\nfolder = "in"\nout = "/o"\ntask = "t"\n${key}`, places), 'info', {}).at(-1)
      ?.settings.backup === false;
  expect(['backup = false', 'backup = true', ''].map(isOff)).toEqual([true, false, false]);
});

it('only the component that serves offered tasks flushes the files of its steps', () => {
  const bridge = '[bridge]\ngateway = "wss://g.example"\ndevice_id = "d"\ndevice_key = "k"\n';
  const task = '[[task]]\nname = "t"\ncommand = ["cat", "{file}"]\nidempotent = true\noffer = true\nsandbox = false\n';
  const parts = planParts(checkConfig(bridge + task, places), 'info', {});
  expect(parts.filter(({ rules }) => rules?.flushes_steps).map(({ name }) => name)).toEqual(['offers']);
});

it('the token_file of a watch or a task is on no command line, because it may be a pasted token', () => {
  const keys = 'gateway = "https://gateway.example.com"\ntoken_file = "pasted-secret"\n';
  const text = `[[watch]]\nfolder = "/in"\nout = "/out"\npreset = "web-1080p"\n${keys}[[task]]\nname = "ocr"\n${keys}`;
  const parts = planParts(checkConfig(text, places), 'info', {});
  const namesWith = (field) =>
    parts.filter((part) => JSON.stringify(part[field] ?? '').includes('pasted-secret')).map(({ name }) => name);
  expect([namesWith('args'), namesWith('settings')]).toEqual([[], ['task ocr', 'watch in']]);
});
