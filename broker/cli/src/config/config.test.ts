import { homedir } from 'node:os';
import { describe, expect, it } from 'vitest';
import { CommandError } from '../exit-codes.js';
import { checkConfig, readConfig } from './config.js';
import { readLocalConfig } from './local-config.js';

const places = {
  mode: 'user' as const,
  config: '/etc/reelhost/config.toml',
  stateDir: '/var/lib/reelhost',
  socket: '/run/x/tay.sock',
};
const bridge =
  '[bridge]\ngateway = "wss://runner.example.com/v1/connect"\ndevice_id = "d"\ndevice_key = "device.pem"\n';

const task = '[[task]]\nname = "t"\ncommand = ["x"]\n';

function refusal(text: string): string {
  try {
    checkConfig(text, places);
  } catch (error) {
    if (error instanceof CommandError && error.code === 78) return error.message;
    throw error;
  }
  throw new Error('it was accepted');
}

it.each([
  ['uses = ["gpu"]', 'needs command'],
  ['command = ["x"]', 'needs uses'],
  ['command = ["x", "{uses.cpu}"]\nuses = ["cpu"]', 'cpu has no named units'],
  ['command = ["x"]\nuses = ["cpu"]\nenv = { GPU = "{uses.gpu}" }', 'only the units of its own uses'],
])('refuses a resident executor with only %j', (keys, reason) => {
  const resources = '[resources]\ngpu = ["0"]\ncpu = 2\n';
  expect(refusal(`${resources}[[executor]]\nname = "ffmpeg"\nresident = true\n${keys}`)).toContain(reason);
});

it.each([
  ['turn_sec = 60', 'needs resident = true'],
  ['resident = true\nturn_sec = 0', 'turn_sec'],
  ['resident = true\nturn_sec = "10m"', 'turn_sec'],
])('refuses an executor with %j', (keys, reason) => {
  const table = '[resources]\ngpu = 1\n[[executor]]\nname = "a"\ncommand = ["x"]\nuses = ["gpu"]\n';
  expect(refusal(table + keys)).toContain(reason);
});

describe('stop_signal', () => {
  const task = (keys: string, signal = '"SIGTERM"') => `[[task]]\nname = "t"\nstop_signal = ${signal}\n${keys}`;

  it.each([
    ['sandbox', 'command = ["x"]\nsandbox = true'],
    ['sandbox', 'command = ["x"]\nsandbox = {}'],
    ['gateway', 'gateway = "https://gateway.example.com"'],
    ['offer', 'command = ["x"]\noffer = true\nidempotent = true'],
  ])('is refused beside %s', (key, keys) => {
    expect(refusal(task(keys))).toContain(`stop_signal: does not work with ${key}`);
  });

  it('is accepted if those keys are false', () => {
    const config = checkConfig(task('command = ["x"]\nsandbox = false\noffer = false'), places);
    expect(config.task[0].stop_signal).toBe('SIGTERM');
  });

  it.each(['"SIGKILL"', '"TERM"', '15'])('lists its values in the error about %s', (signal) => {
    expect(refusal(task('command = ["x"]', signal))).toContain('"SIGTERM", "SIGINT", "SIGHUP", "SIGUSR1", "SIGUSR2"');
  });

  it('is refused in an [[executor]]', () => {
    expect(refusal('[[executor]]\nname = "ffmpeg"\nstop_signal = "SIGINT"')).toContain('only to a [[task]]');
  });
});

describe('the configuration of up', () => {
  it('fills in defaults and makes paths absolute, relative to its own file', () => {
    const config = checkConfig(`${bridge}[[executor]]\nname = "ffmpeg"\n`, places);
    expect(config).toMatchObject({
      stateDir: '/var/lib/reelhost',
      socket: '/run/x/tay.sock',
      log_level: 'info',
      broker: { enabled: true },
      bridge: { device_key: '/etc/reelhost/device.pem', insecure_dev: false, drain_limit_sec: 120 },
      executor: [{ name: 'ffmpeg', count: 1, args: [] }],
      restart: { max_deaths: 10, window_sec: 300 },
    });
  });

  it("expands ~/ in an executor's program and in the socket of an engine", () => {
    const executors = ['~/bin/stt', 'bin/stt'].map(
      (file) => `[[executor]]\nname = "a"\ncommand = ["${file}", "~/x"]\n`,
    );
    expect(checkConfig(executors.join(''), places).executor.map(({ command }) => command)).toEqual([
      [`${homedir()}/bin/stt`, '~/x'],
      ['bin/stt', '~/x'],
    ]);
    const engineOf = (engine: string) =>
      checkConfig(`[bencher]\nrunner = "r"\nengine = "${engine}"`, places).bencher?.engine;
    expect(['~/d.sock', 'd.sock', 'unix:///d.sock'].map(engineOf)).toEqual([
      `${homedir()}/d.sock`,
      'd.sock',
      'unix:///d.sock',
    ]);
  });

  it('asks for standby by default only on a host that starts on demand', async () => {
    expect(checkConfig('', places).idle_stop_sec).toBeUndefined();
    expect((await readLocalConfig({ ...places, config: '/nowhere/config.toml' })).idle_stop_sec).toBe(60);
  });

  it.each([
    ['not TOML', '[bridge\n', /line 1, column \d+/],
    ['an unknown key at the top', 'stat_dir = "/x"', /stat_dir: unknown key/],
    ['an unknown key inside', `${bridge}slot = 2`, /bridge\.slot: unknown key; did you mean slots\?/],
    ['a mistyped key', bridge.replace('gateway', 'gatway'), /bridge\.gatway: .* did you mean gateway\?/],
    ['a key like no other', 'colour = "red"', /colour: unknown key$/],
    ['no gateway', '[bridge]\ndevice_id = "d"\ndevice_key = "f"', /bridge\.gateway: is missing/],
    [
      'a wrong type deep inside',
      '[[executor]]\nname = "ffmpeg"\n[[executor]]\nname = "x"\ncount = "two"',
      /executor\[1\]\.count: /,
    ],
    [
      'an address that is no WebSocket',
      bridge.replace('wss:', 'https:'),
      /bridge\.gateway: must be a wss:\/\/ address/,
    ],
    ['no identity', '[bridge]\ngateway = "wss://x.example"', /bridge: give either device_id and device_key, or/],
    ['two identities', `${bridge}worker_name = "w"\npool_credential_file = "f"`, /bridge: give either/],
    ['a bad executor name', '[[executor]]\nname = "../evil"', /executor\[0\]\.name: must be lower-case/],
    ['a bad variable name', '[[executor]]\nname = "a"\nenv = { "A=B" = "c" }', /executor\[0\]\.env/],
    ['an unknown level', 'log_level = "loud"', /log_level: /],
    ['an unknown executor without a command', '[[executor]]\nname = "mine"', /executor\[0\]\.name: .*command/],
    [
      'an incomplete address of a store',
      'allow_stores = ["minio.lan", "10.0.0"]',
      /allow_stores\[1\]: .*10\.0\.0\.5:9000/,
    ],
    ['an undeclared resource', `${task}uses = ["gpu"]`, /task\[0\]\.uses: .*add "gpu = 1" to \[resources\]/],
    ['a mistyped resource', `[resources]\ncores = 4\n${task}uses = ["core"]`, /did you mean cores\?/],
    ['more than the host has', `[resources]\ncpu = 2\n${task}uses = { cpu = 4 }`, /uses 4 of cpu, but this host has 2/],
    ['numbers as units', '[resources]\ngpu = [0, 1]', /resources\.gpu: must name its units with strings/],
    ['units in one string', '[resources]\ngpu = "0,1"', /resources\.gpu: .*or a list of units/],
    ['units of no resource', `${task}env = { A = "{uses.gpu}" }`, /task\[0\]\.env\.A: .*no resource gpu/],
    ['units of a count', `[resources]\ngpu = 2\n${task}env = { A = "{uses.gpu}" }`, /gpu has no named units/],
    [
      'units for a process',
      '[resources]\ngpu = ["0"]\n[[executor]]\nname = "ffmpeg"\nenv = { A = "{uses.gpu}" }',
      /in its handler/,
    ],
    ['a file as stdin', `${task}stdin = "a.txt"`, /task\[0\]\.stdin: must be one placeholder/],
    ['uses without a list', `${task}uses = "gpu"`, /task\[0\]\.uses: .*write \["gpu"\]/],
    ['a bad resource name', '[resources]\n"my gpu" = 1', /resources\.my gpu: must be up to 64 letters/],
    [
      'resources that nothing enforces',
      '[broker]\nenabled = false\n[resources]\ngpu = 1',
      /broker\.enabled: must be true/,
    ],
    ['one task twice', task + task, /task\[1\]\.name: task\[0\] has the same name/],
    ['a shell line', task.replace('["x"]', '"x {file}"'), /task\[0\]\.command: must be a list/],
    ['single brackets', task.replace('[[task]]', '[task]'), /task: must be written as \[\[task\]\]/],
    ['a task that a gateway could reach', task.replace('"t"', '"reelbolt.x.v1"'), /task\[0\]\.name: /],
    ['a preset without out', '[[watch]]\nfolder = "in"\npreset = "audio"', /watch\[0\]\.out: is missing/],
    ['a socket path that is too long', `socket = "/tmp/${'s'.repeat(120)}"`, /socket: .*100/],
  ])('refuses %s and names the key', (_what, text, expected) => {
    expect(refusal(text)).toMatch(expected);
  });

  it('needs no gateway where the bridge is switched off', () => {
    expect(checkConfig('[bridge]\nenabled = false\n', places).bridge?.enabled).toBe(false);
  });

  it('never repeats a value, which might be a secret in the wrong place', () => {
    expect(refusal('log_level = "hunter2-secret"')).not.toContain('hunter2');
    expect(refusal(`${bridge}device_secret = "hunter2-secret"`)).not.toContain('hunter2');
  });

  it('refuses a file that does not exist', async () => {
    await expect(readConfig({ ...places, config: '/nonexistent/reelhost.toml' })).rejects.toThrow(/no such file/);
  });
});
