import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { OPEN_GATE } from '@reelhost/daemon/pauses/work-gate';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import type { TaskError } from '@reelhost/sdk';
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { OpRun, Services } from '../ops/op.js';
import type { SessionFiles } from '../session/session-files.js';
import { runSessionOp } from '../session-task.js';
import { createGuardian } from './guardian.js';
import { markedProcesses, markerSequence, ownerMarker } from './marker.js';
import { processTable } from './process-tree.js';
import { type ProgramRequest, runProgram } from './program.js';
import { ResourceWatch, resourceBounds } from './resource-watch.js';
import { WorkHold } from './work-hold.js';

const build = new SharedBuild();
afterAll(() => build.close());
const MIB = 1 << 20;
const owner = ownerMarker();
const nextMarker = markerSequence(owner);
const guardian = createGuardian(owner);
let base: string;
let sessionDir: string;
beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), 'reelhost-program-'));
  sessionDir = join(base, 'session');
  mkdirSync(sessionDir, { mode: 0o700 });
});
afterEach(() => rmSync(base, { recursive: true, force: true }));
afterAll(() => guardian.stop());

function services(more: Partial<Services> = {}): Services {
  const resources = new ResourceWatch(resourceBounds());
  const bounds = { maxOutputBytes: 64 * MIB, sessionQuotaBytes: 64 * MIB, sessionMaxFiles: 1_000 };
  return { guardian, nextMarker, resources, priority: 'low', hold: new WorkHold(), ...bounds, ...more } as Services;
}

/** Runs a script of node in the session. @returns the code of the error, or the exit code */
async function outcomeOf(
  script: string,
  more: Partial<Services> = {},
  run: Partial<OpRun> = {},
  timeoutSec = 25,
): Promise<unknown> {
  const request: ProgramRequest = {
    name: 'node',
    program: process.execPath,
    argv: ['-e', script],
    environment: { PATH: process.env['PATH'] ?? '' },
    timeoutSec,
  };
  const signal = new AbortController().signal;
  const files = {} as SessionFiles;
  const all = {
    files,
    sessionDir,
    services: services(more),
    maxOutputBytes: 64 * MIB,
    hostReserveBytes: 0,
    signal,
    timeLimitMs: 60_000,
    ...run,
  };
  return runProgram({ progress: () => undefined, ...all }, request).then(
    ({ exitCode }) => exitCode,
    (error: TaskError) => error,
  );
}

describe('a program of an op', () => {
  it('is stopped when it and its children need too much memory', async () => {
    const token = `held-by-${owner}`;
    // Each child stops growing at 300 MB and ends by itself, whatever becomes of the guard.
    const hold = `/* ${token} */ const held = []; setInterval(() => held.length < 18 && held.push(Buffer.alloc(16 << 20, 1)), 20); setTimeout(() => process.exit(), 20_000)`;
    const parent = `for (let n = 0; n < 3; n++) require('child_process').spawn(process.execPath, ['-e', ${JSON.stringify(hold)}], { env: {}, detached: true });`;
    const resources = new ResourceWatch({ memoryBytes: 600 * MIB, tasks: 1_000, allMemoryBytes: 2_000 * MIB });
    expect(await outcomeOf(parent, { resources })).toMatchObject({
      code: 'memory_limit',
      retryable: false,
      details: { reason: 'own_bound' },
    });
    // The children have no marker, a session of their own, and no parent any more.
    expect(commandLines().filter((line) => line.includes(token))).toEqual([]);
  });

  it('is stopped as the largest when all programs together need too much, and its error says so', async () => {
    const resources = new ResourceWatch({ memoryBytes: 256 * MIB, tasks: 1_000, allMemoryBytes: 256 * MIB });
    const end = new AbortController();
    const holding = (mib: number) => {
      const script = `const held = Buffer.alloc(${mib} << 20, 1); setInterval(() => held, 1_000)`;
      return outcomeOf(script, { resources, executorName: 'ffmpeg' }, { signal: end.signal });
    };
    const smaller = holding(80);
    expect(await holding(190).finally(() => end.abort())).toMatchObject({
      code: 'memory_limit',
      details: { reason: 'shared_bound' },
      message: expect.stringMatching(/together needed over 0\.\d+ GiB.* 0\.25 GiB for all .*concurrency = N.*"ffmpeg"/),
    });
    expect(await smaller).toMatchObject({ code: 'cancelled' });
  });

  const python = (code) =>
    `require('child_process').spawn('python3', ['-c', ${JSON.stringify(code)}]).on('exit', process.exit)`;
  const within = (mib) => new ResourceWatch({ memoryBytes: mib * MIB, tasks: 1_000, allMemoryBytes: mib * MIB });

  it.runIf(requires('python'))('is stopped when its shared mappings take too much memory', async () => {
    const code =
      'import mmap, time\nm = mmap.mmap(-1, 640 << 20)\nfor _ in range(640): m.write(b"x" * (1 << 20))\ntime.sleep(5)';
    expect(await outcomeOf(python(code), { resources: within(256) })).toMatchObject({ code: 'memory_limit' });
  });

  it.runIf(requires('python'))('is charged once for the pages that its forks share', async () => {
    const code = 'import os, time\nheld = b"x" * (100 << 20)\nos.fork()\nos.fork()\ntime.sleep(2)\nos._exit(7)';
    expect(await outcomeOf(python(code), { resources: within(256) })).toBe(7);
  });

  it.runIf(requires('linux', 'python')).each([
    ['its own limit', { memoryBytes: 200 * MIB, allMemoryBytes: 2_000 * MIB }],
    ['the limit of all', { memoryBytes: 2_000 * MIB, allMemoryBytes: 200 * MIB }],
  ])('is not charged for its children of vfork against %s', async (_, bounds) => {
    // Each child waits for the FIFO before it starts its program, as it waits for a CPU on a busy machine.
    const code = `import os, subprocess
os.mkfifo("${base}/fifo")
opener = subprocess.Popen(["sh", "-c", 'while sleep 0.15; do : > "$0"; done', "${base}/fifo"])
held = b"x" * (120 << 20)
for _ in range(8):
  os.waitpid(os.posix_spawnp("true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, "${base}/fifo", os.O_RDONLY, 0)]), 0)
opener.kill()
os._exit(7)`;
    expect(await outcomeOf(python(code), { resources: new ResourceWatch({ ...bounds, tasks: 1_000 }) })).toBe(7);
  });

  it('is stopped when it starts too many processes', async () => {
    const bomb =
      "for (let n = 0; n < 2_000; n++) require('child_process').spawn('sleep', ['20'], { detached: true, stdio: 'ignore' })";
    const resources = new ResourceWatch(resourceBounds(undefined, 100));
    expect(await outcomeOf(bomb, { resources })).toMatchObject({ code: 'process_limit' });
    await expect.poll(() => markedProcesses(owner), { timeout: 10_000 }).toEqual([]);
  });

  it('is stopped when its zombie processes exceed the process limit', async () => {
    const leave = `(sleep 0.1 & exec sleep 20) &`;
    const script = `require('child_process').spawn('sh', ['-c', ${JSON.stringify(`${leave} `.repeat(60))} + 'wait'])`;
    const resources = new ResourceWatch(resourceBounds(undefined, 100));
    expect(await outcomeOf(script, { resources })).toMatchObject({ code: 'process_limit' });
  });

  it('runs at a low CPU priority, and is the first to be killed when memory runs out', async () => {
    const script = `process.exit(require('os').getPriority() > 0 && require('fs').readFileSync('/proc/self/oom_score_adj', 'utf8') === '1000\\n' ? 7 : 1)`;
    expect(await outcomeOf(script)).toBe(7);
  });

  it('has the lowest priority in every kernel session that it opens, if that priority is set', async () => {
    // A program that finds its own session at niceness 19 ends with 7.
    const child = `setInterval(() => require('fs').readFileSync('/proc/self/autogroup', 'utf8').endsWith('nice 19\\n') && process.exit(7), 20)`;
    const script = `require('child_process').spawn(process.execPath, ['-e', ${JSON.stringify(child)}], { detached: true }).on('exit', (code) => process.exit(code))`;
    const resources = new ResourceWatch(resourceBounds(), 'lowest');
    expect(await outcomeOf(script, { resources, priority: 'lowest' })).toBe(7);
  });

  it('is suspended with all its kernel sessions while the host may not work, until the bridge lets it run on', async () => {
    const count = `let n = 0; setInterval(() => { require('fs').writeFileSync(process.argv[1], String(++n)); if (n === 40) process.exit() }, 20)`;
    const script = `for (const name of ['a', 'b']) require('child_process').spawn(process.execPath, ['-e', ${JSON.stringify(count)}, name], { detached: true })`;
    const hold = new WorkHold();
    onTestFinished(hold.follow(base));
    const stages: string[] = [];
    let heldAt = 0;
    const progress = ({ stage }: { stage: string }): void => {
      stages.push(stage);
      if (stage === 'paused') {
        heldAt = performance.now();
        setTimeout(writeHostFile, 1_000, base, 'bridgeStatus', { jobs: [{ jobId: 'j', runsOn: true }] });
      } else expect(performance.now() - heldAt).toBeGreaterThan(950);
    };
    const ended = outcomeOf(script, { hold }, { progress, jobId: 'j' });
    const written = (): string[] => readdirSync(sessionDir).map((name) => readFileSync(join(sessionDir, name), 'utf8'));
    await expect.poll(written, { timeout: 10_000 }).toHaveLength(2);
    hold.apply({ isOpen: false, code: 'in_use', note: 'somebody is here', until: null, holdsRunning: true });
    const before = written();
    await expect.poll(() => stages, { timeout: 10_000 }).toEqual(['paused', 'resumed']);
    expect(before.every((count) => Number(count) < 40)).toBe(true);
    expect(await ended).toBe(0);
    expect(written()).toEqual(['40', '40']);
  });

  it.each([
    ['a guest rule', 'j', 60_000, false],
    ['a guest rule', 'j', 0, true],
    ['a guest rule', 'another', 60_000, true],
    ['pause --now', 'j', 60_000, true],
  ])('under %s, if the bridge listed job %s %i ms ago, is held: %s', async (cause, listed, ageMs, isHeld) => {
    const updatedAt = new Date(Date.now() - ageMs).toISOString();
    writeHostFile(base, 'bridgeStatus', { jobs: [{ jobId: listed }], updatedAt });
    const hold = new WorkHold();
    onTestFinished(hold.follow(base));
    const code = cause === 'pause --now' ? 'owner' : 'in_use';
    const gate = { isOpen: false, code, note: null, until: null, holdsRunning: true } as const;
    hold.apply(gate);
    const stages: string[] = [];
    const progress = ({ stage }: { stage: string }): void => {
      stages.push(stage);
      if (stage === 'paused') setImmediate(() => hold.apply({ ...gate, holdsRunning: false }));
    };
    expect(await outcomeOf('', { hold }, { progress, jobId: 'j' })).toBe(0);
    expect(stages.includes('paused')).toBe(isHeld);
  });

  describe('after pause --now', () => {
    const NOW = { isOpen: false, code: 'owner', note: null, until: null, holdsRunning: true } as const;

    it('does not time out while it is suspended, but still does afterwards', async () => {
      const hold = new WorkHold();
      hold.apply(NOW);
      const reports = [];
      const progress = (report) => {
        reports.push(report);
        if (reports.length === 1) setTimeout(() => hold.apply(OPEN_GATE), 900);
      };
      const ended = await outcomeOf('setInterval(() => {}, 1000)', { hold }, { progress, timeLimitMs: 200 }, 0.3);
      expect(ended).toMatchObject({ code: 'timeout' });
      expect(reports).toEqual([{ stage: 'paused', detail: 'the host is paused', held: true }, { stage: 'resumed' }]);
      // It did not end while it was suspended.
      expect(hold.isPausedNow).toBe(false);
    });

    it('is killed soon if its session closes, also when it ignores SIGTERM', async () => {
      const hold = new WorkHold();
      const session = new AbortController();
      const script = `process.on('SIGTERM', () => setTimeout(() => fs.writeFileSync('late', ''), 4000)); fs.writeFileSync('ready', ''); setInterval(() => {}, 1000)`;
      const ended = outcomeOf(script, { hold }, { signal: session.signal });
      await expect.poll(() => readdirSync(sessionDir), { timeout: 10_000 }).toEqual(['ready']);
      hold.apply(NOW);
      session.abort();
      expect(await ended).toMatchObject({ code: 'cancelled' });
      expect(readdirSync(sessionDir)).toEqual(['ready']);
    });
  });

  it('is charged for the disk blocks of tiny files, and for their number', async () => {
    const tiny = (count: number) => `for (let n = 0; n < ${count}; n++) fs.writeFileSync('f' + n, 'x')`;
    expect(await outcomeOf(tiny(900), { sessionQuotaBytes: MIB })).toMatchObject({ code: 'disk_full' });
    expect(readdirSync(sessionDir)).toEqual([]);
    expect(await outcomeOf(tiny(1_100))).toMatchObject({ code: 'disk_full', details: { reason: 'too_many_files' } });
    expect(readdirSync(sessionDir)).toEqual([]);
    expect(await outcomeOf(tiny(100))).toBe(0);
  });

  it('loses the folders it made when there are too many, so that the session has space again', async () => {
    mkdirSync(join(sessionDir, 'kept'));
    const script = `for (let n = 0; n < 1_100; n++) fs.mkdirSync('d' + n + '/deep', { recursive: true }); setTimeout(() => {}, 600_000)`;
    expect(await outcomeOf(script)).toMatchObject({ code: 'disk_full', details: { reason: 'too_many_files' } });
    expect(readdirSync(sessionDir)).toEqual(['kept']);
    expect(await outcomeOf('')).toBe(0);
  }, 90_000);

  it('is stopped when the disk of the host runs out of free space, and may try again later', async () => {
    const hostReserveBytes = Number.MAX_SAFE_INTEGER;
    const expected = { code: 'disk_full', retryable: true, details: { reason: 'host_reserve' } };
    expect(await outcomeOf('', {}, { hostReserveBytes })).toMatchObject(expected);
  });

  it('never ends the program of another op, whatever their numbers are', async () => {
    const marker = markerSequence(owner);
    const first = marker();
    const others = Array.from({ length: 12 }, marker);
    expect(others.filter((other) => other.startsWith(first))).toEqual([]);
  });
});

function commandLines(): string[] {
  return [...processTable().keys()].flatMap((pid) => {
    try {
      return pid === process.pid ? [] : [readFileSync(`/proc/${pid}/cmdline`, 'latin1')];
    } catch {
      return [];
    }
  });
}

describe('the session directory of an order', () => {
  const stat = (dir: string, sessionsDir: string | undefined) => {
    const context = { signal: new AbortController().signal, timeoutMs: 60_000, progress: () => undefined };
    const order = { op: 'stat', args: { path: 'x' }, session: { dir } };
    const terms = { sessionsDir, hostReserveBytes: 0 };
    return runSessionOp({}, order, { ...context, terms }, services()).catch((error: TaskError) => error.code);
  };

  it('lies right in the folder that the broker named', async () => {
    expect(await stat(sessionDir, base)).toMatchObject({ exists: false });
    mkdirSync(join(sessionDir, 'inner'));
    for (const dir of [
      '/etc',
      base,
      join(sessionDir, 'inner'),
      `${base}/../${base.split('/').at(-1)}/session`,
      `${base}/..`,
    ])
      expect(await stat(dir, base), dir).toBe('invalid_path');
  });

  it.each([
    [true, 'cancelled'],
    [false, 'internal_error'],
  ])('vanishes under an op; aborted: %s, error: %s', async (isAborted, code) => {
    const controller = new AbortController();
    const vanish = async () => {
      if (isAborted) controller.abort();
      return { names: readdirSync(join(sessionDir, 'gone')) };
    };
    const context = { signal: controller.signal, timeoutMs: 60_000, progress: () => undefined };
    const order = { op: 'vanish', args: {}, session: { dir: sessionDir } };
    await expect(runSessionOp({ vanish }, order, context, services())).rejects.toMatchObject({ code });
  });

  it('belongs to this user alone', async () => {
    chmodSync(sessionDir, 0o777);
    expect(await stat(sessionDir, base)).toBe('invalid_path');
    chmodSync(sessionDir, 0o700);
  });

  it.runIf(requires('root'))('is refused when another user owns it', async () => {
    chownSync(sessionDir, 65_534, 65_534);
    expect(await stat(sessionDir, base)).toBe('invalid_path');
  });
});

it.runIf(process.platform === 'linux')('a program gets no descriptor that its executor has inherited', () => {
  writeFileSync(join(base, 'private'), 'canary');
  const from = (name: string) =>
    `await import(${JSON.stringify(build.path(`broker/executors/session-ops/dist/process/${name}.js`))})`;
  const script = `const { runChild } = ${from('child')}, { runProgram } = ${from('program')};
const { ResourceWatch, resourceBounds } = ${from('resource-watch')}, { WorkHold } = ${from('work-hold')};
const { markerSequence, ownerMarker } = ${from('marker')};
const nextMarker = markerSequence(ownerMarker());
const bounds = { maxOutputBytes: 1e6, sessionQuotaBytes: 1e6, sessionMaxFiles: 10, hostReserveBytes: 0 };
const services = { ...bounds, nextMarker, priority: 'low', hold: new WorkHold(), resources: new ResourceWatch(resourceBounds()) };
const run = { ...bounds, services, sessionDir: 'session', signal: new AbortController().signal, timeLimitMs: 60_000, progress() {} };
const cat = { program: '/bin/cat', argv: ['/dev/fd/200'], onStdout: (chunk) => process.stdout.write(chunk) };
await runChild({ ...cat, cwd: '/', env: {}, marker: nextMarker() });
process.stdout.write(', then ');
console.log((await runProgram(run, { ...cat, name: 'cat', environment: {} })).exitCode);`;
  const node = [build.node, '--input-type=module', '-e', script];
  const { stdout } = spawnSync('bash', ['-c', 'exec 200<private; exec "$@"', 'bash', ...node], { cwd: base });
  expect(stdout.toString()).toBe('canary, then 0\n');
});

it.runIf(process.platform === 'linux')('a program gets no descriptor that the resolver of Node opens later', () => {
  const covers = JSON.stringify(build.path('broker/executors/session-ops/dist/process/inherited-files.js'));
  const script = `const { coversFrom } = await import(${covers}), { spawnSync } = await import('node:child_process');
coversFrom(3);
await import('node:dns');
const list = 'find /proc/$$/fd -type l ! -lname /dev/null -printf "%f "; :';
spawnSync('sh', ['-c', list], { stdio: ['ignore', 1, 2, ...coversFrom(3)] });`;
  expect(spawnSync(build.node, ['--input-type=module', '-e', script]).stdout.toString()).toBe('1 2 ');
});

it('an ordinary user can close a session in which a program left closed folders', () => {
  mkdirSync(join(sessionDir, 'closed/inner'), { recursive: true });
  chmodSync(join(sessionDir, 'closed'), 0);
  const module = build.path('broker/executors/session-ops/dist/session-task.js');
  const order = JSON.stringify({ op: 'close', args: {}, session: { dir: sessionDir } });
  const script = `const { runSessionOp } = await import(${JSON.stringify(module)}); await runSessionOp({}, ${order}, {}, {});`;
  const node = [build.node, '--input-type=module', '-e', script];
  const isRoot = process.getuid?.() === 0;
  if (isRoot) spawnSync('chown', ['-R', '65534:65534', base]);
  const [program = '', ...argv] = [
    ...(isRoot ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] : []),
    ...node,
  ];
  expect(spawnSync(program, argv, { cwd: '/' }).stderr.toString()).toBe('');
  expect(readdirSync(sessionDir)).toEqual([]);
});
