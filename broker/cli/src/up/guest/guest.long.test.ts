/**
 * A considerate guest, with real processes. The programs that a desktop would have are stand-ins here: they answer as the
 * real ones do.
 */

import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readHostFile } from '@reelhost/daemon/host/host-files';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { config, dir, isGone, REELHOST, Up } from '../../../tests/host.js';
import { eventually, Owner } from '../../../tests/owner.js';
import { readUpStatus } from '../../client/state-dir/status-file.js';
import { NO_GUEST } from '../../core/guest.js';
import { watchGuest } from './guest-watch.js';
import { isOnBattery, WakeHold } from './power.js';
import { Presence } from './presence.js';

const before = { ...process.env };
beforeEach(() => {
  mkdirSync(join(dir, 'bin'));
  process.env['PATH'] = `${join(dir, 'bin')}:${before['PATH']}`;
});
afterEach(() => {
  // Node 24 starts programs with the first environment object, so it stays and gets its old content.
  for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name];
  Object.assign(process.env, before);
});

function program(name: string, script: string): void {
  writeFileSync(join(dir, 'bin', name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(dir, 'bin', name), 0o755);
}
function files(tree: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(tree)) {
    mkdirSync(join(dir, path, '..'), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
}

describe.runIf(requires('linux'))('how long nobody has used this computer', () => {
  const presence = (): Presence =>
    new Presence({ x11: join(dir, 'x11'), runtime: join(dir, 'user'), terminals: join(dir, 'pts') });
  beforeEach(() => {
    program('busctl', 'exit 1');
    program('xprintidle', 'exit 1');
    program('swayidle', 'exit 1');
  });

  it('without a desktop only terminals count', async () => {
    expect(await presence().idleMs()).toBe(Number.POSITIVE_INFINITY);
    files({ 'pts/0': '', 'pts/ptmx': '' });
    utimesSync(join(dir, 'pts/0'), 1_000, 2_000);
    expect(await presence().idleMs(1_060_000)).toBe(60_000);
  });

  it('GNOME is queried first, and a playing video counts as user activity', async () => {
    files({ 'user/wayland-0': '' });
    const answer = (isInhibited: boolean): void =>
      program(
        'busctl',
        `case "$*" in *GetIdletime*) echo '{"type":"t","data":[90000]}';; *IsInhibited*) echo '{"type":"b","data":[${isInhibited}]}';; esac`,
      );
    answer(false);
    expect(await presence().idleMs()).toBe(90_000);
    answer(true);
    expect(await presence().idleMs()).toBe(0);
  });

  it('keeping GNOME awake does not count as user activity', async () => {
    files({ 'user/wayland-0': '' });
    const flags = join(dir, 'inhibited');
    program('gnome-session-inhibit', `echo "$2" > '${flags}'; exec cat`);
    program('busctl', `case "$*" in *GetIdletime*) echo 90000;; *) grep -q idle '${flags}' && echo true;; esac`);
    const hold = new WakeHold();
    hold.set(true);
    try {
      await vi.waitFor(() => expect(readFileSync(flags, 'utf8')).toContain('suspend'), 30_000);
      expect(await presence().idleMs()).toBe(90_000);
    } finally {
      hold.set(false);
    }
  });

  it('an X server is queried on its own display, and idleness is unknown if no source answers', async () => {
    files({ 'x11/X7': '' });
    expect(await presence().idleMs()).toBeNull();
    program('xprintidle', '[ "$DISPLAY" = :7 ] && echo 61000');
    expect(await presence().idleMs()).toBe(61_000);
  });

  it('swayidle watches as long as we do', async () => {
    files({ 'user/wayland-1': '' });
    program('swayidle', `echo $$ > '${join(dir, 'pid')}'; echo idle; exec sleep 60`);
    const asked = presence();
    await vi.waitFor(async () => expect(await asked.idleMs()).toBeGreaterThanOrEqual(10_000), 5_000);
    asked.close();
    await vi.waitFor(() => expect(isGone(Number(readFileSync(join(dir, 'pid'), 'utf8')))).toBe(true), 5_000);
  });

  it('logind counts only if it reports that the user is idle', async () => {
    files({ 'x11/X0': '' });
    program('busctl', '[ "$1" = get-property ] && printf "b false\\nt 5000000\\n"');
    expect(await presence().idleMs(65_000)).toBeNull();
    program('busctl', '[ "$1" = get-property ] && printf "b true\\nt 5000000\\n"');
    expect(await presence().idleMs(65_000)).toBe(60_000);
  });
});

describe.runIf(requires('linux'))('power', () => {
  const mouse = { 'm/type': 'Battery', 'm/scope': 'Device', 'm/status': 'Discharging' };
  it.each([
    ['a desktop with a wireless mouse', mouse, null],
    ['a laptop at the mains', { ...mouse, 'BAT0/type': 'Battery\n', 'BAT0/status': 'Charging\n' }, false],
    ['a laptop on battery', { 'AC/type': 'Mains', 'BAT0/type': 'Battery\n', 'BAT0/status': 'Discharging\n' }, true],
    ['a second battery that is empty', { 'BAT0/type': 'Battery', 'BAT0/status': 'Not charging' }, false],
    ['a computer behind a UPS during a power cut', { 'ups/type': 'UPS', 'ups/status': 'Discharging' }, true],
  ])('%s', async (_, supplies, expected) => {
    files(supplies);
    expect(await isOnBattery(dir)).toBe(expected);
  });

  it('keeps the computer awake with the first program that may, and lets it sleep again', async () => {
    const noted = join(dir, 'holders');
    program('gnome-session-inhibit', 'exit 1');
    program('systemd-inhibit', `[ "$1" = --what=sleep ] || exit 1; echo $$ >> '${noted}'; exec cat`);
    const hold = new WakeHold();
    hold.set(true);
    await vi.waitFor(() => expect(existsSync(noted)).toBe(true), 5_000);
    expect(hold.set(true)).toBe(true);
    expect(hold.set(false)).toBe(false);
    await vi.waitFor(() => expect(isGone(Number(readFileSync(noted, 'utf8')))).toBe(true), 5_000);
  });

  it('names the refusal of logind, until a later request is granted', async () => {
    program('gnome-session-inhibit', 'echo "no session bus" >&2; exit 1');
    program('systemd-inhibit', 'echo "Failed to inhibit: Access denied" >&2; exit 1');
    const hold = new WakeHold();
    hold.set(true);
    await expect.poll(() => hold.refusal).toBe('systemd-inhibit: Failed to inhibit: Access denied');
    expect([hold.set(true), hold.set(false), hold.refusal]).toEqual([false, false, expect.stringContaining('denied')]);
    program('gnome-session-inhibit', 'exec cat');
    expect([hold.set(true), hold.set(true), hold.refusal, hold.set(false)]).toEqual([true, true, null, false]);
  });
});

/** The state letters of all processes that run this output's ffmpeg. */
function statesOf(output: string): string {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  return pids
    .flatMap((pid) => {
      try {
        const isOurs = readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(output);
        return isOurs ? [/\) (\S)/.exec(readFileSync(`/proc/${pid}/stat`, 'utf8'))?.[1] ?? ''] : [];
      } catch {
        return [];
      }
    })
    .join('');
}

/** Any terminal counts as somebody, also one that another test opens, or the one in which the tests run. */
function hideTerminals(): void {
  files({
    'no-terminals.cjs': `const fs = require('node:fs');
const { readdirSync } = fs;
fs.readdirSync = (folder, options) => (folder === '/dev/pts' ? [] : readdirSync(folder, options));
require('node:module').syncBuiltinESMExports();`,
  });
  process.env['NODE_OPTIONS'] = `${before['NODE_OPTIONS'] ?? ''} --require "${join(dir, 'no-terminals.cjs')}"`;
}

it.runIf(requires('linux'))(
  'an encode stands still while somebody uses the computer, and ends well afterwards',
  async () => {
    files({ 'user/wayland-0': '', idle: '999999' });
    program('busctl', `case "$*" in *GetIdletime*) cat '${join(dir, 'idle')}';; *) exit 1;; esac`);
    program('gnome-session-inhibit', 'exec cat');
    process.env['XDG_RUNTIME_DIR'] = join(dir, 'user');
    hideTerminals();
    // With "lowest", a busy machine would starve the encodes.
    config('[[executor]]\nname = "ffmpeg"\n[guest]\naway_min = 5\npriority = "low"\nstay_awake = true\n');
    const up = new Up();
    await up.event('executor.ready');
    const socket = ['--socket', join(dir, 'run/b.sock'), '--state-dir', join(dir, 'state')];
    const reelhost = (...args: string[]) =>
      spawnSync(process.execPath, [REELHOST, ...args], { cwd: dir, encoding: 'utf8' }).stdout;
    const source = ['-re', '-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10', '-t', '10'];
    const id = reelhost('run', ...socket, '--detach', '--', ...source, 'slow-film.mp4').trim();
    await vi.waitFor(() => expect(statesOf('slow-film')).not.toBe(''), 20_000);
    writeFileSync(join(dir, 'idle'), '1000');
    expect(await up.event('guest.pauses')).toMatchObject({ code: 'in_use' });
    await vi.waitFor(() => expect(statesOf('slow-film')).toMatch(/^T+$/), 5_000);
    expect(reelhost('status', ...socket)).toContain('paused: somebody is using this computer');
    expect(JSON.parse(reelhost('status', ...socket, '--json'))).toMatchObject({
      work: { isOpen: false, code: 'in_use', holdsRunning: true },
      guest: { rules: { away_min: 5, priority: 'low', stay_awake: true } },
    });
    // A new job waits, at the broker or right after its start.
    const next = reelhost('run', ...socket, '--detach', '--', ...source.slice(1, -1), '1', 'next-film.mp4').trim();
    const jobs = () => JSON.parse(reelhost('jobs', ...socket, '--json')).jobs as { id: string; state: string }[];
    expect(jobs().find((job) => job.id === next)?.state).toMatch(/waiting|running/);
    expect(existsSync(join(dir, 'next-film.mp4'))).toBe(false);
    writeFileSync(join(dir, 'idle'), '999999');
    await up.event('guest.works');
    for (const film of ['slow-film.mp4', 'next-film.mp4']) {
      await vi.waitFor(() => expect(existsSync(join(dir, film))).toBe(true), 30_000);
    }
    // The first one was held and not begun again.
    expect(jobs().find((job) => job.id === id)?.state).not.toBe('failed');
  },
  90_000,
);

it.runIf(requires('linux'))(
  'the computer stays awake for a job while its broker is away',
  async () => {
    program('gnome-session-inhibit', 'exec cat');
    const owner = new Owner();
    onTestFinished(() => owner.leave(), 90_000);
    const task = '[[task]]\nname = "hold"\ncommand = ["sh", "-c", "echo began > runs; exec sleep 600"]\nstop_sec = 1\n';
    await owner.up(`${task}[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n`);
    await owner.enqueue('hold', {}, { cwd: owner.dir });
    await eventually(() => expect(owner.runs()).toEqual(['began']));
    const rules = { ...NO_GUEST, stay_awake: true };
    const guest = await watchGuest({ socket: owner.places.socket, stateDir: dir, guest: rules }, () => {});
    onTestFinished(guest.end);
    const { pid } = readUpStatus(owner.places.stateDir).parts.find(({ name }) => name === 'broker');
    process.kill(pid, 'SIGKILL');
    // New rules make it look at once.
    await guest.setRules({ ...rules, priority: 'lowest' });
    expect(JSON.parse(readHostFile(dir, 'guestStatus'))).toMatchObject({ keepsAwake: !(await isOnBattery()) });
  },
  180_000,
);

it.runIf(requires('linux'))('the computer stays awake for a lease, also while the rules hold work', async () => {
  program('gnome-session-inhibit', 'exec cat');
  const notToday = new Date(Date.now() + 3 * 86_400_000).toUTCString().slice(0, 3);
  const lease = (leaseLeftMs: number): void =>
    files({ 'bridge.status.json': JSON.stringify({ updatedAt: new Date(), jobs: [{ leaseLeftMs }] }) });
  const status = () => JSON.parse(readHostFile(dir, 'guestStatus'));
  const rules = { ...NO_GUEST, hours: [notToday], stay_awake: true };
  lease(45_000);
  const guest = await watchGuest({ socket: join(dir, 'none.sock'), stateDir: dir, guest: rules }, () => {});
  onTestFinished(guest.end);
  expect(status()).toMatchObject({ closed: { code: 'outside_hours' }, keepsAwake: !(await isOnBattery()) });
  lease(0);
  await guest.setRules({ ...rules, priority: 'lowest' });
  expect(status().keepsAwake).toBe(false);
});
