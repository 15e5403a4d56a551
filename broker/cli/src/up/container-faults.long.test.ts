/** The containers of jobs and executors through timeouts, long saves, stops, crashes and a lost engine. */
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { processTable, readProcess } from '@reelhost/daemon/platform/processes';
import { ENGINE, requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { type ContainerOwner, ENDLESS, GPU, test } from '../../tests/container-owner.js';
import { eventually } from '../../tests/owner.js';

const hasDocker = requires('container-engine', 'program:docker', 'python');
const FIRST_TRY = { state: 'completed', attempt: 1 };
/** Longer than the SDK's grace for an aborted handler, and than the time limit for an answer of the engine. */
const LONG_SAVE_MS = 20_000;
/** Longer than a cancelled job's client may run, and than a stop of the host that waits for no save. */
const SHORT_SAVE_MS = 8_000;

function task({ dir }: ContainerOwner, command: string[]): string {
  const keys = `working_dir = "${dir}"\nidempotent = true\nstop_sec = 1\nconcurrency = 2`;
  return `[[task]]\nname = "work"\ncommand = ${JSON.stringify(command)}\n${keys}\n`;
}

/** A command whose client starts a daemon like Podman's conmon, which notes `survived` once `job.go` exists. */
function monitoredCommand(owner: ContainerOwner, ...flags: string[]): string[] {
  const untilSaved = 'while [ -e events ] && [ ! -e job.go ]; do sleep 0.2; done';
  owner.write('monitor.sh', `trap '' TERM\necho $$ >monitor.pid\n${untilSaved}\necho monitor survived >>events\n`);
  const startMonitor = '[ "$1" != run ] || setsid --fork sh monitor.sh >/dev/null 2>&1';
  owner.write('bin/podman', `#!/bin/sh\n${startMonitor}\nexec docker "$@"\n`, 0o700);
  return ['bin/podman', ...owner.command('job', ENDLESS, ...flags).slice(1)];
}

/** The pid of the only `docker` that an executor of this host has started. */
async function clientOf(owner: ContainerOwner): Promise<number> {
  const parts = Object.values(await owner.pids());
  const isClient = (pid: number, parent: number): boolean =>
    parts.includes(parent) && readProcess(pid)?.name === 'docker';
  return [...processTable()].find(([pid, { parent }]) => isClient(pid, parent))[0];
}

function guardianOf(executor: number): number {
  const isGuardian = (pid: number): boolean => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('guardian-main');
  return [...processTable()].find(([pid, { parent }]) => parent === executor && isGuardian(pid))[0];
}

/** Writes 4,096 bytes to the standard output of the container's program. */
async function printIn(owner: ContainerOwner, id: string): Promise<void> {
  await owner.spawn('docker', 'exec', id, 'python3', '-c', "open('/proc/1/fd/1', 'w').write('x' * 4096)").ended;
}

describe.runIf(hasDocker).concurrent("a job's container", () => {
  test('keeps its slot through a long save', async ({ owner }) => {
    const up = await owner.up('[commands]\nconcurrency = 1');
    const id = await owner.ok('submit', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    const next = await owner.submitNext();
    // This command waits for longer than LONG_SAVE_MS.
    expect(await owner.ok('cancel', id)).toContain('still stopping');
    await up.says('waiting for its container');
    owner.write('job.go');
    expect(await owner.ended(next)).toMatchObject(FIRST_TRY);
    expect(owner.events('TERM', 'finished')).toEqual(['TERM', 'finished']);
  });

  test('is killed if it is a step whose command dies, whatever its --stop-timeout', async ({ owner }) => {
    await owner.up('');
    const script = '"$@" & until test -e die; do sleep 0.1; done; kill -9 $!';
    const step = ['reelhost', 'submit', '--step', 'a', '--', ...owner.command('job', ENDLESS)];
    await owner.ok('submit', '--', 'sh', '-c', script, 'sh', ...step);
    await owner.sees('started');
    owner.write('die');
    await eventually(async () => expect(await owner.containers()).toEqual([]));
    expect(owner.events('TERM', 'finished')).toEqual([]);
  });

  test('ends before the retry after a timeout, which keeps its own time and can reuse the name', async ({ owner }) => {
    await owner.up(task(owner, owner.command('job', 35, `--name=${basename(owner.dir)}`)));
    const id = await owner.enqueue('work', {}, { timeoutMs: 20_000, retries: 1 });
    await owner.sees('started', 2);
    owner.write('job.go');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', attempt: 2 });
  });

  test('is left alone if its client ends by itself, also when another job is cancelled', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--wait', '--', ...owner.command('server', 0, '-d'));
    const servers = await owner.containers();
    expect(servers).toHaveLength(1);
    const other = await owner.ok(
      'submit',
      '--',
      ...owner.command('', 0).slice(0, -2),
      '-c',
      'import signal; signal.pause()',
    );
    await eventually(async () => expect(await owner.containers()).toHaveLength(2));
    await owner.ok('cancel', other);
    await eventually(async () => expect(await owner.containers()).toEqual(servers));
  });

  test("gets a plain stop from a client without --signal, which runs in the job's folder", async ({ owner }) => {
    owner.write('old/podman', '#!/bin/sh\n[ "$2" != --signal ] || exit 125\nexec docker "$@"\n', 0o700);
    await owner.up(GPU);
    const command = ['old/podman', 'container', ...owner.command('job', 3).slice(1)];
    const id = await owner.ok('submit', '--uses', 'gpu', '--', ...command);
    await owner.sees('started');
    const next = await owner.submitNext('--uses', 'gpu');
    await owner.ok('cancel', id);
    expect(await owner.ended(next)).toMatchObject(FIRST_TRY);
  });

  test("keeps a monitor like Podman's conmon alive after its client was killed", async ({ owner }) => {
    const up = await owner.up('');
    const id = await owner.ok('submit', '--', ...monitoredCommand(owner));
    await owner.sees('started');
    await owner.ask((broker) => broker.cancel(id));
    await up.says('waiting for its container');
    owner.write('job.go');
    await owner.sees('survived');
  });

  test('keeps its monitor after -d, through a standby and the next start of the executor', async ({ owner }) => {
    owner.write('home/config/config.toml', 'idle_stop_sec = 1\n[guest]\npriority = "low"');
    await owner.up();
    await owner.ok('submit', '--wait', '--', ...monitoredCommand(owner, '-d'));
    await eventually(async () => {
      const { parts } = (await owner.status()).up;
      expect(parts.filter(({ name }) => name.startsWith('commands')).map(({ phase }) => phase)).toEqual([
        'standby',
        'standby',
      ]);
    });
    await owner.ok('submit', '--wait', '--', 'touch', 'job.go');
    await owner.sees('survived');
  });

  // A service manager would kill `podman stop` once the host has exited.
  test.for(['runs', 'is cancelled'])('loses its monitor if the host stops while its job %s', async (job, { owner }) => {
    const up = await owner.up(task(owner, monitoredCommand(owner)));
    const id = await owner.enqueue('work', {});
    await owner.sees('started');
    const monitor = await eventually(async () => {
      const pid = Number(readFileSync(join(owner.dir, 'monitor.pid'), 'utf8'));
      expect(readProcess(pid)).not.toBeNull();
      return pid;
    });
    if (job === 'is cancelled') {
      await owner.ask((broker) => broker.cancel(id));
      await up.says('waiting for its container');
      expect(readProcess(monitor)).not.toBeNull();
    }
    await owner.ok('stop', '--wait');
    expect(readProcess(monitor)).toBeNull();
  });

  test.for([
    ['its client runs', 'ends'],
    ['its client is gone', 'ends'],
    ['its client is gone', 'is killed by stop --now'],
  ])('holds up a stop after its cancel, when %s, until its monitor %s', async ([when, end], { owner }) => {
    const up = await owner.up(task(owner, monitoredCommand(owner)));
    const id = await owner.enqueue('work', {});
    await owner.sees('started');
    await owner.ask((broker) => broker.cancel(id));
    await (when === 'its client runs' ? owner.sees('TERM') : up.says('waiting for its container'));
    await owner.ok('stop');
    await Promise.race([up.ended, sleep(SHORT_SAVE_MS)]);
    const monitor = Number(readFileSync(join(owner.dir, 'monitor.pid'), 'utf8'));
    expect(readProcess(monitor)).not.toBeNull();
    if (end === 'ends') owner.write('job.go');
    else await owner.ok('stop', '--now');
    const { err } = await up.ended;
    expect(err).not.toContain('ended_by_force');
    expect(err).not.toContain('does not wait for it');
    await eventually(() => expect(readProcess(monitor)).toBeNull());
    expect(owner.events('survived')).toEqual(end === 'ends' ? ['survived'] : []);
  });

  test.for(['is gone', 'hangs'])('is named in a warning if its engine %s', async (fault, { owner, onTestFinished }) => {
    const socket = join(owner.dir, 'engine');
    symlinkSync(ENGINE.replace('unix://', ''), socket);
    await owner.up(GPU);
    const flags = ['--uses', 'gpu', '--env', `DOCKER_HOST=unix://${socket}`];
    const id = await owner.ok('submit', ...flags, '--', ...owner.command('job', 0));
    await owner.sees('started');
    owner.remove('engine');
    if (fault === 'hangs') {
      const silent = createServer((peer) => peer.resume()).listen(socket);
      onTestFinished(() => void silent.close());
      await once(silent, 'listening');
    }
    await owner.ok('cancel', id);
    await owner.ok('submit', '--uses', 'gpu', '--wait', '--', 'true');
    const { err } = await owner.run('follow', id);
    expect(err).toContain('its container may still run');
    const [, filter] = /check with: docker ps --filter (\S+)/.exec(err);
    const { out } = await owner.spawn('docker', 'ps', '-q', '--filter', filter).ended;
    expect([out.trim()]).toEqual(await owner.containers());
  });

  test('stays after a cancel if it has run without --rm', async ({ owner }) => {
    await owner.up(GPU);
    const command = owner.command('job', 0).filter((word) => word !== '--rm');
    const id = await owner.ok('submit', '--uses', 'gpu', '--', ...command);
    await owner.sees('started');
    const [container] = await owner.containers();
    await owner.ok('cancel', id);
    await owner.ended(await owner.submitNext('--uses', 'gpu'));
    expect(await owner.spawn('docker', 'rm', container).ended).toMatchObject({ code: 0, out: `${container}\n` });
  });

  test('is asked to stop if its executor crashes during a pause', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    await owner.ok('pause', '--now');
    await eventually(async () => expect(processTable().get(await clientOf(owner))?.isStopped).toBe(true));
    await owner.killExecutor();
    await owner.sees('TERM');
  });

  test('is asked to stop if it prints right after a crash of its executor', async ({ owner, onTestFinished }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    const [client, { commands: executor }, [id]] = [
      await clientOf(owner),
      await owner.pids(),
      await owner.containers(),
    ];
    const written = (): number => Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${client}/io`, 'utf8'))[1]);
    const guardian = guardianOf(executor);
    await eventually(() => {
      const open = readdirSync(`/proc/${guardian}/fd`).map((fd) => readlinkSync(`/proc/${guardian}/fd/${fd}`));
      expect(open).toContain(readlinkSync(`/proc/${client}/fd/1`));
    });
    // Suspending the guardian lets the output arrive before its SIGTERM.
    process.kill(guardian, 'SIGSTOP');
    onTestFinished(() => void (readProcess(guardian) && process.kill(guardian, 'SIGCONT')));
    await owner.killExecutor();
    await eventually(() => expect(readProcess(executor)).toBeNull());
    const before = written();
    await printIn(owner, id);
    await eventually(() => expect(readProcess(client) === null || written() >= before + 4_096).toBe(true));
    expect(readProcess(client)).not.toBeNull();
    process.kill(guardian, 'SIGCONT');
    await owner.sees('TERM');
  });

  // Docker cannot stop a container whose client is stuck in a write, so the next attempt would wait for good.
  test('loses its client if it prints after the guardian has died with the executor', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    const [client, { commands: executor }, [id]] = [
      await clientOf(owner),
      await owner.pids(),
      await owner.containers(),
    ];
    const pids = [executor, guardianOf(executor)];
    for (const signal of ['SIGSTOP', 'SIGKILL']) for (const pid of pids) process.kill(pid, signal);
    await eventually(async () => {
      await printIn(owner, id);
      expect(readProcess(client)).toBeNull();
    });
  });

  test.for(['a cancel', 'its stop_signal'])(
    'gets no second SIGTERM from a crash after %s',
    async (cause, { owner }) => {
      const config = task(owner, owner.command('job', ENDLESS)).replace('stop_sec = 1', 'stop_sec = 600');
      await owner.up(`${config}stop_signal = "SIGTERM"`);
      const id = await owner.enqueue('work', {});
      await owner.sees('started');
      const [client, executor] = [await clientOf(owner), (await owner.pids())['task work']];
      if (cause === 'a cancel') await owner.ask((broker) => broker.cancel(id));
      else owner.start('restart', 'task work');
      await owner.sees('TERM');
      process.kill(executor, 'SIGKILL');
      await eventually(() => expect(readProcess(client)).toBeNull());
      owner.write('job.go');
      await owner.sees('finished');
      expect(owner.events('TERM')).toHaveLength(1);
    },
  );

  test('does not delay a stop of the host that follows its cancel', async ({ owner }) => {
    const up = await owner.up(GPU);
    const id = await owner.ok('submit', '--uses', 'gpu', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    await owner.ask((broker) => broker.cancel(id));
    await up.says('waiting for its container');
    await owner.ok('stop', '--wait');
    const { err } = await up.ended;
    expect(err).not.toContain('ended_by_force');
    expect(err).toContain('does not wait for it');
    expect(await owner.containers()).toHaveLength(1);
  });
});

describe.runIf(hasDocker).concurrent('the container', () => {
  const KINDS = ['task', 'step', 'executor'];

  async function start(owner: ContainerOwner, kind: string, stopTimeoutSec: number): ReturnType<ContainerOwner['up']> {
    const prefix = kind === 'step' ? ['reelhost', 'submit', '--step', 'a', '--'] : [];
    const up = await owner.up(
      kind === 'executor'
        ? owner.executor(stopTimeoutSec, 'resident = true')
        : task(owner, [...prefix, ...owner.command('model', stopTimeoutSec)]),
    );
    if (kind !== 'executor') await owner.enqueue('work', {});
    await owner.sees('started');
    return up;
  }

  test.for(KINDS)('of the %s ends after a stop of the host', async (kind, { owner }) => {
    await start(owner, kind, 8);
    await owner.ok('stop', '--now', '--wait');
    await eventually(async () => expect(await owner.containers()).toEqual([]));
  });

  test.for(KINDS)(
    'of the %s may save beyond a stop of the host, and its successor waits for that',
    async (kind, { owner }) => {
      const up = await start(owner, kind, ENDLESS);
      await owner.ok('stop');
      await up.ended;
      await owner.up();
      await sleep(LONG_SAVE_MS);
      if (kind === 'executor') await owner.spawn('docker', 'kill', ...(await owner.containers())).ended;
      owner.write('model.go');
      await owner.sees('started', 2);
      expect(owner.events('TERM')).toHaveLength(1);
    },
  );

  test.for(KINDS)('of the %s is stopped by its successor after a SIGKILL of the host', async (kind, { owner }) => {
    await start(owner, kind, 2);
    await owner.killHost();
    await owner.up();
    await owner.sees('started', 2);
    owner.write('model.go');
  });
});

describe.runIf(hasDocker).concurrent("an executor's container", () => {
  test.for([true, false])(
    'ends before the GPU is free after timeout_sec (resident: %s)',
    async (isResident, { owner }) => {
      owner.write('model.go');
      const up = await owner.up(owner.executor(5, `resident = ${isResident}\ntimeout_sec = 3\nmax_silence_sec = 3600`));
      const id = await owner.enqueue('model', {}, { retries: 0 });
      await owner.sees('blocked');
      // The lock would prove nothing, because the executor's successor may have it.
      const [blocked] = await owner.containers();
      const next = await owner.ok('submit', '--uses', 'gpu', '--', 'docker', 'exec', blocked, 'sh', '-c', 'echo alive');
      expect((await owner.ended(next)).error.details.stdout).not.toContain('alive');
      expect((await owner.ended(id)).error.type).toBe('timeout');
      await up.says('up.part_ended_by_force');
      await owner.sees('started', 2);
    },
  );

  test('is unloaded by a pause that comes while it waits for its predecessor', async ({ owner }) => {
    await owner.up(owner.executor(15, 'resident = true'));
    await owner.sees('started');
    await owner.killHost();
    await (await owner.up()).says('up.awaits_container');
    await owner.ok('pause', '--wait');
    expect(await owner.containers()).toEqual([]);
  });

  test('is left alone if its client ends by itself', async ({ owner }) => {
    await owner.up(owner.executor(0, '', '-d', `--name=${basename(owner.dir)}`));
    await owner.sees('started');
    const first = await owner.containers();
    const restarts = async (): Promise<number> =>
      (await owner.status()).up.parts.find(({ name }) => name === 'executor model').restarts;
    await eventually(async () => expect(await restarts()).toBeGreaterThan(2));
    expect(await owner.containers()).toEqual(first);
    expect(owner.events('started')).toHaveLength(1);
  });
});
