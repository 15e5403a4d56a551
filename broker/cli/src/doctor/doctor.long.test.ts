/** `doctor` and `up --check` apply the rules of the parts themselves. */

import { chmodSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import { refusingPort } from '@reelhost/fixtures/harness';
import { corpusFfmpeg } from '@reelhost/fixtures/media';
import { describe, expect, it, vi } from 'vitest';
import { config, dir, reelhost } from '../../tests/host.js';

// Each `doctor` starts ffmpeg many times, and no test here is about it. The static build starts fastest.
const { ffmpeg, ffprobe } = await corpusFfmpeg();
Object.assign(process.env, { REELHOST_FFMPEG: ffmpeg, REELHOST_FFPROBE: ffprobe });

const refusing = await refusingPort();
/** Runs `doctor`; the checks by their code. */
function doctor(...args: string[]): { checks: Map<string, CheckResult>; next: string | null; code: number | null } {
  const { out, code } = reelhost('doctor', '--json', ...args);
  const { checks, next } = JSON.parse(out) as { checks: CheckResult[]; next: string | null };
  return { checks: new Map(checks.map((check) => [check.code, check])), next, code };
}

const BRIDGE = `[bridge]\ndevice_id = "d"\ndevice_key = "d.pem"\ngateway = "wss://127.0.0.1:${refusing}"\n`;
/** This spelling does not count as loopback, although it cannot leave the machine. */
const IN_CLEAR = BRIDGE.replace('wss://127.0.0.1', 'ws://[::ffff:7f00:1]');
const POOL = `[bridge]\ngateway = "wss://127.0.0.1:${refusing}"\nworker_name = "w"\npool_credential_file = "pool"\n`;

describe('up --check', () => {
  it.each([
    ['an address without TLS', IN_CLEAR, /bridge: .*not encrypted/],
    ['a pool credential that others can read', POOL, /bridge: .*pool can be read by other users .* chmod 600/],
    ['a limit that does not exist', '[broker]\nargs = ["--limit", "max_cats=3"]\n', /broker: .*max_cats/],
    ['an unknown flag of an executor', '[[executor]]\nname = "ffmpeg"\nargs = ["--cats"]\n', /ffmpeg: .*--cats/],
    ['a state directory that is shared', 'state_dir = "shared"\n', /broker: .*shared is shared with others/],
    [
      'a program that is not there',
      '[[executor]]\nname = "a"\ncommand = ["no-such-program"]\n',
      /a: there is no no-such/,
    ],
    ['a file that is no program', '[[executor]]\nname = "a"\ncommand = ["./pool"]\n', /a: .*pool is not a program/],
  ])('finds %s', (_what, text, expected) => {
    reelhost('device', 'init', '--out', 'd.pem');
    writeFileSync(join(dir, 'pool'), 'credential', { mode: 0o644 });
    mkdirSync(join(dir, 'shared'));
    chmodSync(join(dir, 'shared'), 0o1777);
    if (text.startsWith('state_dir')) writeFileSync(join(dir, 'up.toml'), text);
    else config(text);
    const { code, err } = reelhost('up', '--check', '--config', 'up.toml');
    expect({ code, err }).toEqual({ code: 78, err: expect.stringMatching(expected) });
    expect(existsSync(join(dir, 'state'))).toBe(false);
  });
});

describe('doctor', () => {
  it('names the next step where there is no configuration', () => {
    expect(doctor().next).toBe('queue a command: reelhost submit --follow -- echo hello');
  });

  it('warns of a watched folder that is not there', () => {
    config('[[watch]]\nfolder = "nowhere"\nout = "out"\npreset = "audio"\n');
    const { checks, code } = doctor('--config', 'up.toml');
    expect(code).toBe(0);
    expect(checks.get('watch')).toMatchObject({
      state: 'warn',
      message: expect.stringContaining('nowhere does not exist'),
    });
  });

  it('finds what a start would find, and shows the device as the gateway must know it', () => {
    const { publicKey } = JSON.parse(reelhost('device', 'init', '--out', 'd.pem', '--json').out) as {
      publicKey: string;
    };
    config(IN_CLEAR);
    const { checks, code } = doctor('--config', 'up.toml');
    expect(code).toBe(10);
    expect(checks.get('config')).toMatchObject({ state: 'fail', message: expect.stringContaining('not encrypted') });
    expect(checks.get('device_key')?.message).toBe(`device d, public key ${publicKey}`);
    expect(checks.get('journal')?.state).toBe('pass');
  });

  it('refuses a state directory that the broker refuses', () => {
    const shared = join(dir, 'shared');
    mkdirSync(shared);
    chmodSync(shared, 0o1777);
    expect(doctor('--state-dir', shared).checks.get('state_dir')).toMatchObject({ state: 'fail' });
  });

  it('reports what the running host knows', () => {
    const status = { pid: process.pid, state: 'revoked', reason: 'not accepted', updatedAt: new Date() };
    writeFileSync(join(dir, 'bridge.status.json'), JSON.stringify(status));
    const { checks, code } = doctor('--state-dir', dir);
    expect({ code, state: checks.get('bridge_revoked')?.state }).toEqual({ code: 10, state: 'fail' });
  });
});

describe('a native module that cannot be loaded', () => {
  it('names an old glibc, not Node', ({ onTestFinished }) => {
    const hook = join(dir, 'old-glibc.cjs');
    const said = "/lib64/libc.so.6: version `GLIBC_2.33' not found (required by linux-x64.node)";
    writeFileSync(hook, `process.dlopen = () => { throw new Error("${said}"); };`);
    vi.stubEnv('NODE_OPTIONS', `--require=${hook}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const { code, err } = reelhost('broker');
    expect({ code, err }).toEqual({ code: 78, err: expect.stringContaining(`(${said}): its binary needs glibc 2.34`) });
  });

  it('is found by doctor, and ends `up` at once with exit code 78', () => {
    const hook = join(dir, 'no-native.cjs');
    writeFileSync(hook, 'process.dlopen = () => { throw new Error("not found"); };');
    process.env['NODE_OPTIONS'] = `--require=${hook}`;
    try {
      const journal = doctor().checks.get('journal');
      expect(journal).toMatchObject({ state: 'fail', message: expect.stringContaining('--ignore-scripts=false') });
      config('');
      const { code, err } = reelhost('up', '--config', 'up.toml');
      expect(code).toBe(78);
      expect(err).toContain('better-sqlite3 cannot be loaded');
      expect(err).not.toContain('up.part_started');
    } finally {
      delete process.env['NODE_OPTIONS'];
    }
  });
});
