/** The service, judged by the verifier of systemd and the parser of property lists, and started as they would start it. */

import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { describe, expect, it } from 'vitest';
import { children, config, dir, reelhost } from '../../tests/host.js';
import { launchdJob, systemdUnit } from './service-file.js';

/** A folder with everything that a unit could misread. */
const ODD = 'my "own" $HOME 100% café';
const SERVICE = {
  command: ['/opt/no de/node', '/home/a&b/<reelhost>.js', 'up', '--config', `/${ODD}/config.toml`],
  reload: ['/opt/no de/node', '/home/a&b/<reelhost>.js', 'reload'],
  env: { PATH: `/${ODD}/bin:/usr/bin` },
  stopWithinSec: 170,
} as const;

/** The words of a line of the unit, as systemd understands them. */
function wordsOf(line: string): string[] {
  const quoted = line.match(/"(?:[^"\\]|\\.)*"/g) ?? [];
  return quoted.map((word) => (JSON.parse(word) as string).replaceAll('%%', '%'));
}

describe('reelhost service install --print', () => {
  it.runIf(requires('program:systemd-analyze'))('prints a unit that systemd accepts, in any folder', () => {
    mkdirSync(join(dir, ODD));
    writeFileSync(join(dir, ODD, 'config.toml'), '[[executor]]\nname = "ffmpeg"\n');
    const { code, out } = reelhost('service', 'install', '--print', '--config', join(dir, ODD, 'config.toml'));
    expect(code).toBe(0);
    writeFileSync(join(dir, 'reelhost.service'), out);
    const verified = spawnSync('systemd-analyze', ['verify', join(dir, 'reelhost.service')], { encoding: 'utf8' });
    expect({ status: verified.status, about: verified.stderr.match(/.*reelhost\.service.*/g) }).toEqual({
      status: 0,
      about: null,
    });
    // At this level systemd prints the unit as it has understood it.
    const env = { ...process.env, SYSTEMD_LOG_LEVEL: 'debug' };
    const { stdout } = spawnSync('systemd-analyze', ['verify', join(dir, 'reelhost.service')], {
      encoding: 'utf8',
      env,
    });
    for (const unit of ['network.target', 'docker.service', 'podman.service'])
      expect(stdout).toContain(`After: ${unit}`);
    expect(stdout).toMatch(/\sSlice: -\.slice\n/);
    expect(stdout).toMatch(/\sCPUWeight: 10\n/);
  });

  it('prints a command that works with an empty environment, and stops in order', async () => {
    config('');
    const { out } = reelhost('service', 'install', '--print', '--config', join(dir, 'up.toml'));
    const [program = '', ...args] = wordsOf(/^ExecStart=(.*)$/m.exec(out)?.[1] ?? '');
    const child = spawn(program, args, { env: {}, cwd: '/' });
    children.push(child);
    let log = '';
    await new Promise<void>((ready) => {
      child.stderr.on('data', (chunk) => {
        log += chunk;
        if (log.includes('"broker.ready"')) ready();
      });
    });
    const [, ...reload] = wordsOf(/^ExecReload=(.*)$/m.exec(out)?.[1] ?? '');
    expect(spawnSync(program, reload, { env: {}, encoding: 'utf8' }).stdout).toBe('nothing has changed\n');
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGTERM');
    expect(await ended).toBe(0);
  });

  it("gives a watched folder's results the installer's umask, and keeps the state private", async () => {
    mkdirSync(join(dir, 'in'));
    spawnSync(process.env['REELHOST_FFMPEG'] ?? 'ffmpeg', ['-f', 'lavfi', '-i', 'sine=d=0.2', join(dir, 'in/a.wav')]);
    const watch = `folder = "${dir}/in"\nout = "${dir}/out"\ncommand = ["-i", "{in}", "{out}.flac"]`;
    config(`[[executor]]\nname = "ffmpeg"\n[[watch]]\n${watch}\n`);
    const own = process.umask(0o027);
    const { out } = reelhost('service', 'install', '--print', '--config', join(dir, 'up.toml'));
    const [program = '', ...args] = wordsOf(/^ExecStart=(.*)$/m.exec(out)?.[1] ?? '');
    const variables = wordsOf(out.match(/^Environment=.*/gm)?.join(' ') ?? '').map((pair) => pair.split(/=(.*)/s));
    process.umask(Number.parseInt(/^UMask=(.*)$/m.exec(out)?.[1] ?? '', 8));
    const child = spawn(program, args, { env: Object.fromEntries(variables), cwd: '/', stdio: 'ignore' });
    process.umask(own);
    children.push(child);
    await until(() => existsSync(join(dir, 'out/a.flac')), { timeoutMs: 90_000 });
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGTERM');
    await ended;
    const modeOf = (...names: string[]): number => statSync(join(dir, ...names)).mode & 0o777;
    expect([modeOf('out'), modeOf('out/a.flac')]).toEqual([0o750, 0o640]);
    const state = readdirSync(join(dir, 'state'), { recursive: true }).map(String);
    expect(state).toContain('watched');
    expect(state.filter((name) => (modeOf('state', name) & 0o077) !== 0)).toEqual([]);
  }, 120_000);

  it('gives the host as much time to stop as its components may take', () => {
    reelhost('device', 'init', '--out', 'd.pem');
    config(
      '[bridge]\ndevice_id = "d"\ndevice_key = "d.pem"\ngateway = "wss://127.0.0.1:1"\ndrain_limit_sec = 600\n[[executor]]\nname = "ffmpeg"\nstop_sec = 60\n',
    );
    const { out } = reelhost('service', 'install', '--print', '--config', 'up.toml');
    const [, seconds] = /^TimeoutStopSec=(\d+)$/m.exec(out) ?? [];
    expect(Number(seconds)).toBeGreaterThanOrEqual(600 + 60 + 25);
  });

  it('allows for the save of a queued script and its step, even before the first one', () => {
    const limitOf = (text: string): number => {
      config(text);
      const { out } = reelhost('service', 'install', '--print', '--config', 'up.toml');
      return Number(/^TimeoutStopSec=(\d+)$/m.exec(out)?.[1]);
    };
    const ffmpeg = '[[executor]]\nname = "ffmpeg"\n';
    expect(limitOf(ffmpeg) - limitOf(`${ffmpeg}[commands]\nenabled = false\n`)).toBe(60);
  });
});

describe('the file for the service manager', () => {
  it('keeps the words of a unit together', () => {
    const [, start = ''] = /^ExecStart=(.*)$/m.exec(systemdUnit(SERVICE)) ?? [];
    expect(wordsOf(start).map((word) => word.replaceAll('$$', '$'))).toEqual(SERVICE.command);
  });

  it.runIf(requires('python'))('is a property list with the same settings for launchd', () => {
    const script = 'import json, plistlib, sys; print(json.dumps(plistlib.loads(sys.stdin.buffer.read())))';
    const read = spawnSync('python3', ['-c', script], { input: launchdJob(SERVICE), encoding: 'utf8' });
    expect(JSON.parse(read.stdout)).toEqual({
      Label: 'dev.reelhost',
      ProgramArguments: SERVICE.command,
      EnvironmentVariables: SERVICE.env,
      RunAtLoad: true,
      KeepAlive: { SuccessfulExit: false },
      ThrottleInterval: 30,
      ExitTimeOut: 170,
      Umask: 63,
      ProcessType: 'Interactive',
      Nice: 19,
    });
  });
});
