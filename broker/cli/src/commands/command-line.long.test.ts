import { spawn, spawnSync } from 'node:child_process';
import { createPublicKey } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { refusingPort } from '@reelhost/fixtures/harness';
import { describe, expect, it, vi } from 'vitest';
import {
  type Answer,
  children,
  config,
  dir,
  isGone,
  PACKAGE,
  REELHOST,
  REGISTERED_EXECUTOR,
  reelhost,
  Up,
} from '../../tests/host.js';
import type { HostStatus } from '../status/host-status.js';
import { version } from '../version.js';

const refusing = await refusingPort();
describe('the command line', () => {
  it('shows examples and the exit codes in its help', () => {
    const { code, out } = reelhost('--help');
    expect(code).toBe(0);
    expect(out).toContain('$ reelhost submit');
    expect(out).toContain('77 not paired');
    expect(Math.max(...out.split('\n').map((line) => line.length))).toBeLessThanOrEqual(80);
    expect(reelhost('help').out).toBe(out);
    expect(reelhost('help', 'conformance').out).toContain('usage: reelhost conformance');
    expect(reelhost('help', 'gateway', 'invite').out).toContain('Usage: reelhost gateway invite');
    expect(reelhost('executor', '--help').out).toContain('ffmpeg, command, remotion or benchmark');
  });

  it.each([
    [['statsu'], 'Did you mean status?'],
    [['status', '--jsn'], 'Did you mean --json?'],
    [['pause', '--for', 'a while'], 'Write it like 90s'],
    [['executor', 'nonsense'], 'there is no executor "nonsense"'],
    [['status', '--jsn'], 'reelhost status --help'],
    [['executor'], 'name the executor'],
    [['argv', 'chek'], 'reelhost argv check'],
    [['health', '--live', '--ready'], 'cannot be used with'],
  ])('refuses %j with exit code 2 and names the right form', (args, hint) => {
    const { code, out, err } = reelhost(...args);
    expect({ code, out }).toEqual({ code: 2, out: '' });
    expect(err).toContain(hint);
  });

  it.each([
    ['a refused argv', ['-i', 'a.mp4', '-no\u001b[2J', 'x.mp4'], 'deny'],
    ['an allowed argv', ['-f', 'lavfi', '-i', 'color', '-metadata', 'title=\u001b]0;x\u0007', 'x.mp4'], 'allow'],
  ])('shows control characters of %s escaped', (_, argv, verdict) => {
    const { out } = reelhost('argv', 'check', '--ffmpeg-version', '7.1', '--', ...argv);
    expect(out).toMatch(new RegExp(`^${verdict}`));
    expect(out).toContain('\\u001b');
    expect(out).not.toMatch(/[^\P{Cc}\n]/u);
  });

  it('trusts no certificate authority that other users can write', () => {
    const file = join(dir, 'shared-ca.pem');
    writeFileSync(file, '');
    chmodSync(file, 0o666);
    const credential = join(dir, 'credential');
    writeFileSync(credential, 'x'.repeat(43), { mode: 0o600 });
    const pool = ['--gateway', 'wss://localhost', '--worker-name', 'w', '--pool-credential-file', credential];
    for (const daemon of [
      ['executor', 'ffmpeg'],
      ['bridge', ...pool],
    ]) {
      const { code, err } = reelhost(...daemon, '--ca-file', file, '--check');
      expect(code).not.toBe(0);
      expect(err).toContain(`${file} can be written by other users (mode 0666)`);
    }
  });

  it.each([
    'status',
    'broker',
    'bridge',
    'gateway',
    'executor ffmpeg',
    'executor remotion',
    'executor benchmark',
    'executor command',
    'argv check',
    'conformance',
    'runtime',
  ])('has one form of usage error: %s', (command) => {
    const { code, out, err } = reelhost(...command.split(' '), '--zzzzzz');
    const lines = err.trim().split('\n');
    expect([code, out, lines[0]]).toEqual([2, '', expect.stringMatching(/^reelhost: (unknown|required) option '--/)]);
    expect(lines.at(-1)).toBe(`(see: reelhost ${command} --help)`);
    expect(lines.length).toBeLessThan(4);
  });

  it('prints an expected error as JSON too with --json', () => {
    const usage = reelhost('up', '--config', 'nowhere.toml', '--json');
    expect(usage.code).toBe(2); // up has no --json
    expect(JSON.parse(usage.out)).toMatchObject({ exitCode: 2, message: expect.stringContaining('unknown option') });
    const missing = reelhost('device', 'init', '--json', '--out', '/proc/self/nowhere/key.pem');
    expect(JSON.parse(missing.out)).toMatchObject({
      schema: 'reelhost.error/1',
      exitCode: 1,
      message: expect.stringContaining('no folder can be made in /proc/self'),
    });
  });

  it('has a `reason` in the line of every daemon that does not start', () => {
    for (const [event, reason, ...args] of [
      ['broker.refused', 'no folder can be made', 'broker', '--state-dir', '/proc/x'],
      ['config.invalid', 'ws:// is not encrypted', 'bridge', '--gateway', `ws://127.0.0.1:${refusing}`],
      ['executor.unusable', '/nowhere/ffmpeg', 'executor', 'ffmpeg', '--ffmpeg', '/nowhere/ffmpeg'],
    ] as const) {
      const { code, err } = reelhost(...args);
      const line: unknown = JSON.parse(err.trimEnd().split('\n').at(-1) ?? '');
      expect({ code, line }).toMatchObject({ code: 78, line: { event, reason: expect.stringContaining(reason) } });
    }
  });

  it('fails at once with the path where no folder can be made', () => {
    const key = join(dir, 'key.pem');
    reelhost('device', 'init', '--out', key);
    const device = ['--device-id', 'd', '--device-key', key, '--gateway', `wss://127.0.0.1:${refusing}`];
    writeFileSync(join(dir, 'state.toml'), 'state_dir = "/proc/x"\n');
    writeFileSync(join(dir, 'socket.toml'), 'socket = "/proc/x/b.sock"\n');
    const reason = "no folder can be made in /proc, mkdir '/proc/x'";
    for (const [exit, ...args] of [
      [78, 'broker', '--state-dir', '/proc/x'],
      [78, 'bridge', '--state-dir', '/proc/x', ...device],
      [78, 'up', '--config', join(dir, 'state.toml')],
      [78, 'up', '--config', join(dir, 'socket.toml')],
      [1, 'pause', '--state-dir', '/proc/x'],
    ] as const) {
      const { code, err } = reelhost(...args);
      expect({ args, code, err }).toEqual({ args, code: exit, err: expect.stringContaining(reason) });
    }
  });

  it('uses colour off a terminal only with --color', () => {
    const esc = '\u001b[';
    expect(reelhost('status').out).not.toContain(esc);
    expect(reelhost('--color', 'status').out).toContain(esc);
  });

  it('prints the paths of a host without creating them', () => {
    const { out } = reelhost('paths', '--json');
    expect(JSON.parse(out)).toMatchObject({
      schema: 'reelhost.paths/1',
      stateDir: join(dir, 'home', 'state'),
      socket: join(dir, 'home', 'run', 'tay.sock'),
    });
    expect(readdirSync(dir)).toEqual([]);
  });

  it('names the versions of all packages', () => {
    const { out } = reelhost('version', '--json');
    expect(JSON.parse(out)).toMatchObject({
      schema: 'reelhost.version/1',
      node: process.versions.node,
      parts: { '@reelhost/broker': version },
    });
  });
});

describe('device init', () => {
  it('makes an Ed25519 key for the owner only and prints its public half', () => {
    const file = join(dir, 'keys', 'device.pem');
    const { code, out } = reelhost('device', 'init', '--out', file, '--json');
    const key = JSON.parse(out) as { publicKey: string; publicKeyPem: string };
    expect(code).toBe(0);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(statSync(join(dir, 'keys')).mode & 0o777).toBe(0o700);
    const derived = createPublicKey(readFileSync(file)).export({ format: 'jwk' });
    expect(derived).toMatchObject({ crv: 'Ed25519', x: key.publicKey });
    expect(createPublicKey(key.publicKeyPem).export({ format: 'jwk' })).toEqual(derived);
    expect(out).not.toContain('PRIVATE');
  });

  it('never overwrites an existing file, not even through a symbolic link', () => {
    writeFileSync(join(dir, 'old.pem'), 'old');
    symlinkSync(join(dir, 'elsewhere'), join(dir, 'link.pem'));
    for (const name of ['old.pem', 'link.pem']) {
      const { code, err } = reelhost('device', 'init', '--out', join(dir, name));
      expect(code).toBe(2);
      expect(err).toContain('was not changed');
    }
    expect(readFileSync(join(dir, 'old.pem'), 'utf8')).toBe('old');
    expect(existsSync(join(dir, 'elsewhere'))).toBe(false);
  });
});

describe('status and health when nothing runs', () => {
  it('end with exit code 3', () => {
    const status = reelhost('status', '--json');
    expect(status.code).toBe(3);
    expect(JSON.parse(status.out)).toMatchObject({
      schema: 'reelhost.status/1',
      state: 'not_running',
      broker: { answers: false },
    });
    expect(reelhost('health').code).toBe(3);
  });

  it('show a bridge that lives but has gone silent as stuck', () => {
    const file = {
      schema: 'reelhost.bridge-status/1',
      pid: process.pid,
      state: 'connected',
      healthy: true,
      updatedAt: new Date(Date.now() - 60_000),
    };
    writeFileSync(join(dir, 'bridge.status.json'), JSON.stringify(file));
    const { code, out } = reelhost('status', '--json', '--state-dir', dir);
    const codes = (JSON.parse(out) as { troubles: { code: string }[] }).troubles.map((trouble) => trouble.code);
    expect({ code, codes }).toEqual({ code: 4, codes: ['broker_not_running', 'bridge_stuck'] });
  });

  it('survive a status file of nonsense', () => {
    for (const text of ['', '[]', '{"pid":"x","jobs":{},"updatedAt":5}', '{"jobs":[1,{}]}']) {
      writeFileSync(join(dir, 'bridge.status.json'), text);
      expect(reelhost('status', '--state-dir', dir).code).toBe(3);
    }
  });
});

it('a command in a folder that was removed says so', () => {
  const script = 'mkdir gone && cd gone && rmdir ../gone && exec "$0" "$1" jobs --state-dir state';
  const { stderr } = spawnSync('sh', ['-c', script, process.execPath, REELHOST], { encoding: 'utf8', cwd: dir });
  expect(stderr).toBe('reelhost: the current folder was removed; change to another one\n');
});

describe('pause and resume', () => {
  it('store the request for a bridge that does not run yet', () => {
    const { code, out } = reelhost('pause', '--state-dir', dir, '--note', 'my own film', '--for', '2h', '--json');
    expect({ code, answer: JSON.parse(out) }).toMatchObject({
      code: 0,
      answer: { paused: true, heard: 'not-running' },
    });
    const request = JSON.parse(readFileSync(join(dir, 'bridge.control.json'), 'utf8')) as Record<string, string>;
    expect(request).toMatchObject({ schema: 'reelhost.bridge-control/1', paused: true, note: 'my own film' });
    expect(Date.parse(request['until'] ?? '') - Date.parse(request['requestedAt'] ?? '')).toBeCloseTo(7_200_000, -3);
    expect(statSync(join(dir, 'bridge.control.json')).mode & 0o777).toBe(0o600);
    reelhost('resume', '--state-dir', dir);
    expect(JSON.parse(readFileSync(join(dir, 'bridge.control.json'), 'utf8'))).toMatchObject({ paused: false });
  });
});

describe('up', () => {
  it('starts a broker, starts it again when it is killed, and leaves nothing behind', async () => {
    config('[restart]\nfirst_pause_ms = 20\n');
    const up = new Up();
    await up.event('broker.ready');
    const first = await up.event('up.part_started');
    process.kill(Number(first['pid']), 'SIGKILL');
    const second = await up.event('broker.ready', {}, 2);
    expect(second).toMatchObject({ generation: 2 });
    expect(await up.event('up.part_died')).toMatchObject({ part: 'broker', signal: 'SIGKILL' });
    const shown = reelhost(
      'status',
      '--json',
      '--state-dir',
      join(dir, 'state'),
      '--socket',
      join(dir, 'run', 'b.sock'),
    );
    expect(JSON.parse(shown.out)).toMatchObject({
      broker: { answers: true },
      up: { alive: true, parts: [{ name: 'broker', restarts: 1 }] },
    });
    up.child.kill('SIGTERM');
    expect(await up.ended).toBe(0);
    expect(existsSync(join(dir, 'state', 'up.status.json'))).toBe(false);
    expect(existsSync(join(dir, 'run', 'b.sock'))).toBe(false);
  });

  it('goes on when the reader of its log has gone, and stops gracefully', async () => {
    config('[restart]\nfirst_pause_ms = 20\n');
    const up = new Up();
    await up.event('broker.ready');
    const { pid } = await up.event('up.part_started');
    up.child.stderr.destroy();
    process.kill(Number(pid), 'SIGKILL');
    const restarts = (): number =>
      (JSON.parse(reelhost('status', '--json', '--state-dir', 'state').out) as HostStatus).up?.parts[0]?.restarts ?? 0;
    await vi.waitFor(() => expect(restarts()).toBe(1), { timeout: 20_000 });
    up.child.kill('SIGTERM');
    expect(await up.ended).toBe(0);
  });

  it('refuses to run beside a running one, with exit code 5', async () => {
    config('');
    const up = new Up();
    await up.event('broker.ready');
    const { code, err } = reelhost('up', '--config', join(dir, 'up.toml'));
    expect(code).toBe(5);
    expect(err).toContain('is already running on');
  });

  it('ends what a dead executor left in its process group, and restarts it', async () => {
    const executor =
      'import{spawn}from"node:child_process";const c=spawn("sleep",["60"]);console.error(JSON.stringify({event:"mine",child:c.pid}))';
    config(
      `[[executor]]\nname = "mine"\ncommand = [${JSON.stringify(process.execPath)}, "--input-type=module", "-e", ${JSON.stringify(executor)}]\n[restart]\nfirst_pause_ms = 20\n`,
    );
    const up = new Up();
    const leftover = Number((await up.event('mine'))['child']);
    const started = await up.event('up.part_started', { part: 'executor mine' });
    process.kill(Number(started['pid']), 'SIGKILL');
    await up.event('mine', {}, 2);
    expect(isGone(leftover)).toBe(true);
  });

  it('gives an executor its configured variables, but no secret from the environment', async () => {
    const print = 'console.error(JSON.stringify({event:"env",keys:Object.keys(process.env)}));setInterval(()=>{},1000)';
    config(
      `[[executor]]\nname = "mine"\ncommand = [${JSON.stringify(process.execPath)}, "-e", ${JSON.stringify(print)}]\nenv = { MINE = "1" }\n`,
    );
    process.env['AWS_SECRET_ACCESS_KEY'] = 'canary';
    const up = new Up();
    delete process.env['AWS_SECRET_ACCESS_KEY'];
    const { keys } = (await up.event('env')) as { keys: string[] };
    expect(keys).toEqual(expect.arrayContaining(['PATH', 'MINE', 'TAY_SOCKET_PATH']));
    expect(keys).not.toContain('AWS_SECRET_ACCESS_KEY');
  });

  it('keeps what an executor prints', async () => {
    const print = 'console.log(JSON.stringify({ event: "printed" })); setInterval(() => {}, 1000)';
    config(`[[executor]]\nname = "mine"\ncommand = ${JSON.stringify([process.execPath, '-e', print])}\n`);
    await new Up().event('printed');
  });

  it('starts a broker again that runs but does not answer', async () => {
    config('[restart]\nsilent_sec = 5\nfirst_pause_ms = 20\n');
    const up = new Up();
    await up.event('broker.ready');
    const { pid } = await up.event('up.part_started');
    process.kill(Number(pid), 'SIGSTOP');
    expect(await up.event('up.part_silent')).toMatchObject({ part: 'broker' });
    expect(await up.event('broker.ready', {}, 2)).toMatchObject({ generation: 2 });
  });

  it('starts an executor again that runs but does not answer', async () => {
    const command = [process.execPath, '--input-type=module', '-e', REGISTERED_EXECUTOR];
    const limits = ['--limit', 'ping_interval_ms=500', '--limit', 'pong_timeout_ms=1000'];
    config(
      `[broker]\nargs = ${JSON.stringify(limits)}\n[restart]\nsilent_sec = 5\nfirst_pause_ms = 20\n[[executor]]\nname = "mine"\nworking_dir = ${JSON.stringify(PACKAGE)}\ncommand = ${JSON.stringify(command)}\n`,
    );
    const up = new Up();
    await up.event('registered');
    const { pid } = await up.event('up.part_started', { part: 'executor mine' });
    process.kill(Number(pid), 'SIGSTOP');
    expect(await up.event('up.part_silent')).toMatchObject({ part: 'executor mine' });
    await up.event('registered', {}, 2);
  });

  it('stops when the npm that started it is gone, whatever ended npm', async () => {
    config('');
    const command = [process.execPath, REELHOST, 'up', '--config', join(dir, 'up.toml')].join(' ');
    const npm = spawn('npm', ['exec', '--offline', '-c', command], { cwd: dir });
    children.push(npm);
    const file = join(dir, 'state', 'up.status.json');
    const isUp = (): boolean => existsSync(join(dir, 'run', 'b.sock'));
    await vi.waitFor(() => expect(isUp()).toBe(true), { timeout: 20_000 });
    const { pid } = JSON.parse(readFileSync(file, 'utf8')) as { pid: number };
    npm.kill('SIGKILL');
    await vi.waitFor(() => expect(isGone(pid)).toBe(true), { timeout: 20_000 });
    expect(isUp()).toBe(false);
  });

  it('ends with the exit code of a component that cannot work with this configuration', async () => {
    config(`[bridge]\ngateway = "wss://127.0.0.1:${refusing}"\ndevice_id = "d"\ndevice_key = "missing.pem"\n`);
    const up = new Up();
    expect(await up.ended).toBe(78);
    expect(await up.event('up.part_given_up')).toMatchObject({ part: 'bridge' });
  });

  it('leaves no component running when it is killed with -9', async () => {
    config('');
    const up = new Up();
    await up.event('broker.ready');
    const { pid } = await up.event('up.part_started');
    up.child.kill('SIGKILL');
    await vi.waitFor(() => expect(isGone(Number(pid))).toBe(true), { timeout: 20_000, interval: 20 });
    const { code } = reelhost('status', '--state-dir', join(dir, 'state'), '--socket', join(dir, 'run', 'b.sock'));
    expect({ code, pid: Number(pid) > 0 }).toEqual({ code: 3, pid: true });
  });

  it('clears what a killed up left, and never touches a process that only has the same id', async () => {
    // A part that does not stop by itself, as one that is busy: it holds out until it is asked a second time.
    const stubborn =
      'let n=0;process.on("SIGTERM",()=>{if(++n>0)process.exit(0)});console.error(JSON.stringify({event:"mine"}));setInterval(()=>{},1000)';
    config(
      `[[executor]]\nname = "mine"\ncommand = [${JSON.stringify(process.execPath)}, "-e", ${JSON.stringify(stubborn)}]\n`,
    );
    const first = new Up();
    const { pid: left } = await first.event('up.part_started', { part: 'executor mine' });
    await first.event('mine');
    const gone = new Promise((resolve) => first.child.once('exit', resolve));
    first.child.kill('SIGKILL');
    await gone;
    const file = join(dir, 'state', 'up.status.json');
    const status = JSON.parse(readFileSync(file, 'utf8')) as { parts: Record<string, unknown>[] };
    status.parts.push({ name: 'stranger', pid: process.pid, mark: 'another start', phase: 'running' });
    writeFileSync(file, JSON.stringify(status));
    const second = new Up();
    const cleared = await second.event('up.ends_predecessor');
    expect(cleared['parts']).toContain('executor mine');
    expect(cleared['parts']).not.toContain('stranger');
    await second.event('broker.ready');
    expect(isGone(Number(left))).toBe(true);
  });

  it('checks a configuration without starting anything', () => {
    config('[[executor]]\nname = "ffmpeg"\ncount = 2\n');
    const { code, out } = reelhost('up', '--check', '--config', join(dir, 'up.toml'));
    expect({ code, out }).toMatchObject({ code: 0 });
    expect(out).toContain('broker, executor ffmpeg 1, executor ffmpeg 2');
    expect(existsSync(join(dir, 'state'))).toBe(false);
  });

  it('checks the files that a configuration names, and suggests a fix', () => {
    config(`[bridge]\ngateway = "wss://127.0.0.1:${refusing}"\ndevice_id = "d"\ndevice_key = "d.pem"\n`);
    const check = (): Answer => reelhost('up', '--check', '--config', join(dir, 'up.toml'));
    expect(check()).toMatchObject({ code: 78, err: expect.stringContaining('reelhost device init --out') });
    writeFileSync(join(dir, 'd.pem'), 'no key', { mode: 0o600 });
    expect(check()).toMatchObject({ code: 78, err: expect.stringContaining('no private key') });
  });

  it('refuses a shared folder as the state directory, and leaves its mode unchanged', () => {
    const shared = join(dir, 'shared');
    mkdirSync(shared);
    chmodSync(shared, 0o1777);
    const { code, err } = reelhost('broker', '--state-dir', shared);
    expect({ code, err }).toMatchObject({ code: 78, err: expect.stringContaining('shared_state_dir') });
    expect(statSync(shared).mode & 0o7777).toBe(0o1777);
  });

  it('lets a daemon find its state directory as the other commands do', () => {
    writeFileSync(join(dir, 'taken'), '');
    const env = { PATH: process.env['PATH'], HOME: dir, REELHOST_STATE_DIR: join(dir, 'taken', 'state') };
    const { status, stderr } = spawnSync(process.execPath, [REELHOST, 'broker', '--socket', join(dir, 'b.sock')], {
      env,
      encoding: 'utf8',
    });
    expect({ status, stderr }).toMatchObject({ status: 78, stderr: expect.stringContaining(join(dir, 'taken')) });
  });
});
