/** What the bridge writes and reads on this computer: log, journal, lock, status file. */

import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LockedError } from '@reelhost/daemon/fs/life-lock';
import { refusingPort } from '@reelhost/fixtures/harness';
import Database from 'better-sqlite3';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FOREVER, type JournalRow } from './core/upstream.js';
import { openJournal } from './journal.js';
import { lockStateDir, run } from './main.js';
import { openStatusFile } from './status-file.js';
import { type Assignment, readAssignment, statusOf, writeAssignment } from './upstreams/reelbolt/core/index.js';
import { JOB, Rig } from './upstreams/reelbolt/core/rig.test-kit.js';

const refusing = await refusingPort();
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-bridge-'));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

describe('journal', () => {
  const job = (): Assignment => {
    const held = new Rig().connected().held().running('op-1').state.jobs.get(JOB);
    if (held === undefined) throw new Error('no job');
    return held;
  };
  const row = (over: Partial<Assignment> = {}): JournalRow => {
    const held = { ...job(), ...over };
    return { id: held.jobId, validUntil: held.leaseUntil, text: writeAssignment(held) };
  };
  const open = (boot = 'boot-1') => openJournal(join(dir, 'bridge.sqlite'), boot, () => undefined);

  it('keeps held jobs across a restart, 0600, without running op, arguments or URLs', () => {
    const journal = open();
    journal.commit([row()]);
    journal.close();
    expect(statSync(join(dir, 'bridge.sqlite')).mode & 0o777).toBe(0o600);
    const again = open();
    expect(again.restore(1_001_000).map(readAssignment)).toMatchObject([
      { jobId: JOB, epoch: 1, op: null, session: { state: 'reopening' } },
    ]);
    again.commit([{ id: JOB, validUntil: 0, text: null }]);
    expect(again.restore(1_001_000)).toEqual([]);
    again.close();
  });

  it('forgets jobs whose lease is over, and all of them after a reboot', () => {
    const journal = open();
    journal.commit([row()]);
    expect(journal.restore(1_000_000 + 44_500)).toEqual([]);
    journal.commit([row()]);
    journal.close();
    const rebooted = open('boot-2');
    expect(rebooted.restore(0)).toEqual([]);
    rebooted.close();
  });

  it('keeps a durable row across a reboot', () => {
    const journal = open();
    journal.commit([{ id: JOB, validUntil: FOREVER, text: '{}' }]);
    journal.close();
    const rebooted = open('boot-2');
    expect(rebooted.restore(0)).toEqual(['{}']);
    rebooted.close();
  });

  it('the bridge starts despite damage behind the first page or a row that is no job', () => {
    const many = open();
    many.commit(
      Array.from({ length: 60 }, (_, at) => row({ jobId: `job-${at}`, specText: `{"s":"${'x'.repeat(500)}"}` })),
    );
    many.close();
    const path = join(dir, 'bridge.sqlite');
    const bytes = readFileSync(path);
    expect(bytes.length).toBeGreaterThan(16_384);
    writeFileSync(path, bytes.fill(0xa5, 4_096));
    const onDamage = vi.fn();
    const journal = openJournal(join(dir, 'bridge.sqlite'), 'boot-1', onDamage);
    expect(onDamage).toHaveBeenCalledTimes(1);
    expect(journal.restore(0)).toEqual([]);
    journal.close();
    const database = new Database(path);
    database.prepare('INSERT INTO jobs VALUES (?, ?, ?, ?)').run('torn', 'boot-1', 9e15, '{"jobId":');
    database.close();
    const again = openJournal(join(dir, 'bridge.sqlite'), 'boot-1', onDamage);
    expect(onDamage).toHaveBeenCalledTimes(2);
    expect(again.restore(0)).toEqual([]);
    again.close();
  });

  it('the bridge sets a damaged file aside and starts', () => {
    writeFileSync(join(dir, 'bridge.sqlite'), Buffer.alloc(8_192, 7));
    const onDamage = vi.fn();
    const journal = openJournal(join(dir, 'bridge.sqlite'), 'boot-1', onDamage);
    expect(onDamage).toHaveBeenCalledWith(expect.stringContaining('bridge.sqlite.damaged-'));
    expect(journal.restore(0)).toEqual([]);
    journal.close();
    truncateSync(join(dir, 'bridge.sqlite'), 100);
    const after = openJournal(join(dir, 'bridge.sqlite'), 'boot-1', onDamage);
    after.close();
  });
});

describe('lock', () => {
  it('is held by one bridge at a time, and free after its end', () => {
    const onLost = vi.fn();
    const unlock = lockStateDir(dir, onLost);
    expect(() => lockStateDir(dir, onLost)).toThrow(LockedError);
    unlock();
    lockStateDir(dir, onLost)();
    expect(statSync(join(dir, 'bridge.lock')).mode & 0o777).toBe(0o600);
  });

  it('refuses a link in its place with a reason, and leaves what the link names untouched', async () => {
    const precious = join(dir, 'precious');
    writeFileSync(precious, 'precious');
    symlinkSync(precious, join(dir, 'bridge.lock'));
    writeFileSync(join(dir, 'credential'), 'FIXTURE-credential', { mode: 0o600 });
    const identity = ['--worker-name', 'w', '--pool-credential-file', join(dir, 'credential')];
    const places = ['--socket', join(dir, 's'), '--state-dir', dir, '--gateway', `wss://127.0.0.1:${refusing}`];
    expect(await run([...places, ...identity])).toBe(78);
    expect(readFileSync(precious, 'utf8')).toBe('precious');
  });

  it('is taken again when its file is removed, and is reported as lost if another bridge was faster', async () => {
    const onLost = vi.fn();
    const path = join(dir, 'bridge.lock');
    const unlock = lockStateDir(dir, onLost);
    rmSync(path);
    await vi.waitFor(() => expect(() => lockStateDir(dir, onLost)()).toThrow(LockedError), {
      timeout: 30_000,
      interval: 1_100,
    });
    rmSync(path);
    const second = lockStateDir(dir, vi.fn());
    await vi.waitFor(() => expect(onLost).toHaveBeenCalled(), 30_000);
    second();
    unlock();
  });
});

describe('status file', () => {
  const facts = {
    gateway: 'wss://runner.example/v1/connect',
    name: 'device-1',
    kind: 'device',
    version: '0.1.0',
  } as const;
  const notPaused = () => ({ pauseCode: null, pauseNote: null, pausedUntil: null });
  const read = () => JSON.parse(readFileSync(join(dir, 'bridge.status.json'), 'utf8'));

  it('is whole and private, and holds state, reason and jobs but no secret', () => {
    const rig = new Rig().connected().held().running('op-1', 'ffmpeg');
    let now = rig.now;
    const { close } = openStatusFile(
      { stateDir: dir, name: 'bridgeStatus' },
      facts,
      () => now,
      (at) => statusOf(rig.state, at),
      notPaused,
    );
    now += 1_000;
    close();
    expect(read()).toMatchObject({
      schema: 'reelhost.bridge-status/1',
      pid: process.pid,
      state: 'connected',
      healthy: true,
      slots: 1,
      freeSlots: 0,
      nextAttemptAt: null,
      jobs: [{ jobId: JOB, jobType: 'video.compile', epoch: 1, leaseLeftMs: 44_000, op: 'ffmpeg' }],
    });
    expect(JSON.stringify(read())).not.toContain('FIXTURE.job.token');
    expect(statSync(join(dir, 'bridge.status.json')).mode & 0o777).toBe(0o600);
    expect(readdirSync(dir)).toEqual(['bridge.status.json']);
  });

  it('says when the bridge dials next, while it waits for that', () => {
    const rig = new Rig().connected().closed(1006);
    openStatusFile(
      { stateDir: dir, name: 'bridgeStatus' },
      facts,
      () => rig.now,
      (at) => statusOf(rig.state, at),
      notPaused,
    ).close();
    const { nextAttemptAt, updatedAt } = read();
    expect(rig.redialIn).toBeGreaterThan(0);
    expect(Date.parse(nextAttemptAt) - Date.parse(updatedAt)).toBeCloseTo(rig.redialIn, -1);
  });
});
