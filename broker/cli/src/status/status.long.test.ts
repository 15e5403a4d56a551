/** `status` and `health` of hosts that really run. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { describe, expect, it } from 'vitest';
import {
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
import { readBrokerStatus } from '../client/health/broker-status.js';
import type { HostStatus, Trouble } from './host-status.js';

/** Starts a host with one executor and without a gateway. */
async function startHost(more = ''): Promise<Up> {
  const command = [process.execPath, '--input-type=module', '-e', REGISTERED_EXECUTOR];
  config(
    `${more}\n[[executor]]\nname = "mine"\ncommand = ${JSON.stringify(command)}\nworking_dir = ${JSON.stringify(PACKAGE)}\n`,
  );
  const up = new Up();
  await up.event('registered');
  return up;
}

const look = (...args: string[]): HostStatus =>
  JSON.parse(reelhost('status', '--json', '--state-dir', 'state', ...args).out);
const codes = (troubles: readonly Trouble[]): string[] => troubles.map(({ code }) => code);

describe('a host without a gateway', () => {
  it('is healthy, and found by its state directory alone', async () => {
    await startHost();
    // This environment alone leads to another socket.
    const { out, code } = reelhost('health', '--state-dir', 'state');
    expect({ out, code }).toEqual({ out: 'ok\n', code: 0 });
  });

  it('is found, paused and resumed by its socket alone', async () => {
    await startHost();
    const { socket, stateDir } = look();
    expect(JSON.parse(reelhost('status', '--json', '--socket', socket).out)).toMatchObject({ stateDir });
    expect(reelhost('pause', '--socket', socket).code).toBe(0);
    expect(look().work.isOpen).toBe(false);
    expect(reelhost('resume', '--socket', socket).code).toBe(0);
    expect(look().work.isOpen).toBe(true);
    expect(reelhost('jobs', '--socket', socket).out).toBe('no jobs in the history\n');
  });

  it('is healthy without `up` as well, until a bridge has run there', async () => {
    const socket = join(dir, 'b.sock');
    const broker = spawn(process.execPath, [REELHOST, 'broker', '--socket', socket, '--state-dir', join(dir, 'state')]);
    children.push(broker);
    while (!String((await once(broker.stderr, 'data'))[0]).includes('broker.ready'));
    expect(codes(look().troubles)).toEqual(['no_executor']);
    writeFileSync(join(dir, 'state', 'bridge.status.json'), JSON.stringify({ pid: 2 ** 22 + 1, state: 'connected' }));
    expect(codes(look().troubles)).toEqual(['no_executor', 'bridge_not_running']);
  });

  it('is not healthy while its broker outlives a killed `up`, but a later broker does not count', async (context) => {
    // The job keeps the broker running until the file `end` exists.
    const job = JSON.stringify(['sh', '-c', 'trap "" TERM; touch started; until [ -e end ]; do sleep 0.1; done']);
    const up = await startHost(`[[task]]\nname = "hold"\ncommand = ${job}\nstop_sec = 60\n`);
    const pid = Number((await up.event('up.part_started', { part: 'broker' })).pid);
    // A killed `up` leaves its executor behind.
    const executor = await up.event('up.part_started', { part: 'executor mine' });
    context.onTestFinished(() => void process.kill(Number(executor.pid), 'SIGKILL'));
    const { socket } = look();
    expect(reelhost('submit', 'hold', '--socket', socket, '--state-dir', 'state').code).toBe(0);
    await until(() => existsSync(join(dir, 'started')), { timeoutMs: 60_000 });
    up.child.kill('SIGKILL');
    await once(up.child, 'exit');
    const { troubles } = look();
    writeFileSync(join(dir, 'end'), '');
    expect(codes(troubles)).toEqual(['up_killed']);

    await until(() => isGone(pid), { timeoutMs: 60_000 });
    const broker = spawn(process.execPath, [REELHOST, 'broker', '--socket', socket, '--state-dir', join(dir, 'state')]);
    children.push(broker);
    while (!String((await once(broker.stderr, 'data'))[0]).includes('broker.ready'));
    expect(codes(look().troubles)).not.toContain('up_killed');
  });

  it('is live while its broker refuses further connections', async () => {
    const socket = join(dir, 'b.sock');
    const places = ['--socket', socket, '--state-dir', join(dir, 'state')];
    const broker = spawn(process.execPath, [REELHOST, 'broker', ...places, '--max-connections', '1']);
    children.push(broker);
    while (!String((await once(broker.stderr, 'data'))[0]).includes('broker.ready'));
    const held = connect(socket).on('error', () => undefined);
    await once(held, 'connect');
    expect(reelhost('health', '--live', ...places)).toMatchObject({ code: 0, out: 'ok\n' });
    held.destroy();
  });

  it('gets no advice to start what `up` starts again', async () => {
    const up = await startHost('[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n');
    const { pid } = await up.event('up.part_started', { part: 'broker' });
    process.kill(Number(pid), 'SIGKILL');
    await up.event('up.part_restarts');
    const { state, troubles } = look();
    expect(state).toBe('unhealthy');
    expect(codes(troubles)).toContain('broker_not_running');
    expect(JSON.stringify(troubles)).not.toContain('start it');
  });

  it('is not healthy where too little disk space is free', async () => {
    await startHost('[broker]\nargs = ["--limit", "host_reserve_bytes=1000000GiB"]\n');
    const { code, out } = reelhost('health', '--state-dir', 'state');
    expect({ code, out }).toEqual({
      code: 4,
      out: expect.stringMatching(/^less than 1000000 GiB are free on the disk/),
    });
    expect(codes(look().troubles)).toEqual(['disk_low']);
  });

  it('warns long before the log of its journal is too large, and of jobs that no executor serves', async () => {
    await startHost('[broker]\nargs = ["--limit", "max_wal_bytes=32MiB"]\n');
    expect(look().warnings).toEqual([]);
    const read = `const db = new (require('better-sqlite3'))(${JSON.stringify(join(dir, 'state', 'broker.sqlite'))});
      db.exec('BEGIN'); db.prepare('SELECT count(*) FROM sqlite_schema').get(); console.log('reading'); setInterval(() => {}, 1000);`;
    const reader = spawn(process.execPath, ['-e', read], { cwd: join(PACKAGE, '..') });
    children.push(reader);
    await once(reader.stdout, 'data');
    const client = await BrokerClient.connect({ socketPath: join(dir, 'run', 'b.sock') });
    const args = { text: 'x'.repeat(200_000) };
    await Promise.all(Array.from({ length: 60 }, () => client.enqueue({ task: 'later.v1', args, timeoutMs: 30_000 })));
    await client.close();
    const { state, warnings } = look();
    expect({ state, codes: codes(warnings) }).toEqual({ state: 'healthy', codes: ['journal_grows', 'task_unserved'] });
  });

  it('names an unserved task behind many newer jobs', async () => {
    await startHost();
    const client = await BrokerClient.connect({ socketPath: join(dir, 'run', 'b.sock') });
    await Promise.all(['old.v1', ...Array(150).fill('new.v1')].map((task) => client.enqueue({ task, args: {} })));
    await client.close();
    expect(look().warnings).toMatchObject([{ message: expect.stringContaining('old.v1, new.v1') }]);
  });
});

describe('a socket that does not lead to a broker of ours', () => {
  it.runIf(requires('root'))('belongs to another user, and is named with owner and mode', async () => {
    await startHost();
    chownSync(join(dir, 'run', 'b.sock'), 4_321, 4_321);
    // As in /tmp. Below folders that only root may write in, it would count as a shared socket.
    chmodSync(dir, 0o1777);
    const { troubles } = look();
    expect(troubles[0]).toMatchObject({ code: 'socket_forbidden', message: expect.stringMatching(/user 4321 .*0600/) });
  });

  it('was left by a killed broker, which is known at once', async () => {
    const up = await startHost('[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n');
    const { pid } = await up.event('up.part_started', { part: 'broker' });
    process.kill(Number(pid), 'SIGKILL');
    await up.event('up.part_died');
    // If it waited for this limit, the test would time out.
    const { code } = await readBrokerStatus(join(dir, 'run', 'b.sock'), 3_600_000);
    expect(code).toBe('broker_not_running');
  });
});

describe('a broker that is silent', () => {
  async function freezeBroker(more = ''): Promise<number> {
    const up = await startHost(more);
    const pid = Number((await up.event('up.part_started', { part: 'broker' })).pid);
    process.kill(pid, 'SIGSTOP');
    return pid;
  }

  it('for two seconds, as on a busy machine, is healthy and shown whole', async () => {
    const pid = await freezeBroker('[resources]\nlicence = 1\n');
    children.push(spawn('sh', ['-c', 'sleep 2; kill -CONT "$0"', String(pid)]));
    expect(look()).toMatchObject({ state: 'healthy', resources: [{ name: 'licence' }] });
  });

  it('until it dies is not live', async () => {
    const pid = await freezeBroker('[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n');
    children.push(spawn('sh', ['-c', 'sleep 2; kill -KILL "$0"', String(pid)]));
    expect(reelhost('health', '--live', '--state-dir', 'state').code).toBe(4);
  });

  it('for good is stuck', async () => {
    const pid = await freezeBroker();
    const { code, out } = reelhost('health', '--live', '--json', '--state-dir', 'state');
    process.kill(pid, 'SIGCONT');
    expect({ code, codes: codes(JSON.parse(out).troubles) }).toEqual({ code: 4, codes: ['broker_stuck'] });
  });
});

describe('what the bridge has written', () => {
  const bridge = (fields: object, name = 'bridge'): void =>
    writeFileSync(
      join(dir, `${name}.status.json`),
      JSON.stringify({ pid: process.pid, updatedAt: new Date(), state: 'connected', healthy: true, ...fields }),
    );

  it('never shows a finished job as an idle one', () => {
    const job = { jobId: 'j1', jobType: 'video.compile', op: null, leaseLeftMs: 9_000 };
    bridge({
      jobs: [
        { ...job, ending: true },
        { ...job, jobId: 'j2' },
      ],
    });
    const { out } = reelhost('status', '--state-dir', dir);
    expect(out).not.toMatch(/\bj1\b/);
    expect(out).toContain('1 finished job to be confirmed');
  });

  it('says delivering while Bencher has not acknowledged a result', () => {
    bridge({ jobs: [{ jobId: 'j1', jobType: 'benchmark', op: 'delivering', ending: true }] }, 'bencher');
    expect(reelhost('status', '--state-dir', dir).out).toContain('delivering 1 result to the server');
  });

  it('shows when the next connection to the gateway is attempted', () => {
    const nextAttemptAt = new Date(Date.now() + 3_600_000).toISOString();
    bridge({ state: 'reconnecting', healthy: false, nextAttemptAt });
    expect(reelhost('status', '--state-dir', dir).out).toMatch(/reconnecting, tries again in (?:1 h|59 min)/);
    expect(look('--state-dir', dir).bridge.nextAttemptAt).toBe(nextAttemptAt);
  });

  it('offers no model to a gateway that relays nothing', () => {
    bridge({ model: { url: 'http://127.0.0.1:1', models: ['m'], problem: 'down', isUnused: true } });
    const { out } = reelhost('status', '--state-dir', dir);
    expect(out).toContain('not shared: a reelhost gateway relays no requests');
    expect(out).not.toMatch(/offers m|the model server/);
  });

  it('cannot control the terminal', () => {
    const evil = 'x\u001b]0;title\u0007\u009b2J\u202e\u2028reelhost is healthy';
    const texts = Object.fromEntries(['state', 'reason', 'gateway', 'runnerId', 'pauseNote'].map((key) => [key, evil]));
    bridge({
      ...texts,
      healthy: false,
      paused: true,
      jobs: [{ jobId: evil, jobType: evil, op: evil }],
      lastError: evil,
    });
    for (const args of [['status'], ['status', '--json'], ['health'], ['health', '--json']]) {
      const { out } = reelhost(...args, '--state-dir', dir);
      expect(out).toContain('title');
      expect(out).not.toMatch(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202e\u2028]/);
    }
  });
});

it('warns of a source cache that can keep nothing', () => {
  const folder = join(dir, 'source-cache');
  const warnings = () => look('--state-dir', dir).warnings;
  symlinkSync(join(dir, 'unmounted'), folder);
  expect(warnings()).toMatchObject([{ code: 'cache_unusable', message: expect.stringContaining('missing folder') }]);
  writeFileSync(join(dir, 'unmounted'), '');
  expect(warnings()).toMatchObject([{ message: expect.stringContaining(`${folder} is not a folder`) }]);
});

describe('pause where no host has run', () => {
  it('is refused, and creates nothing', () => {
    const before = readdirSync(dir);
    expect(reelhost('pause')).toMatchObject({ code: 3, err: expect.stringContaining('no host has run here') });
    expect(readdirSync(dir)).toEqual(before);
    expect(existsSync(join(dir, 'home'))).toBe(false);
  });
});
