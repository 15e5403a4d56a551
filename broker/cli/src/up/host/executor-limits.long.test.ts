/** The owner's limits end a hung or growing executor, with real processes. */
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../../tests/owner.js';

const CLI = fileURLToPath(new URL('../../../bin/reelhost.js', import.meta.url));
const ONCE = { retries: 0 };
const GPU = 'uses = ["gpu"]\n';

function start(owner: Owner, keys: string) {
  return owner.up(`[resources]\ngpu = 1\n${python('unruly', keys).replace('stt.py', 'unruly.py')}`);
}

async function run(owner: Owner, task: string, args = {}, options = {}) {
  return owner.ended(await owner.enqueue(task, args, { ...ONCE, ...options }));
}

describe.runIf(requires('python'))('a limit', () => {
  const timeout = { error: { type: 'timeout', message: expect.stringContaining('timeout_sec of executor unruly') } };

  test.for([
    ['hangs', 'hang', timeout],
    ['blocks its whole process', 'block', timeout],
    ['has returned beside a hung thread', 'leave', { result: 'fallback' }],
  ])('replaces an executor whose handler %s, and the next job runs', async ([, task, end], { owner }) => {
    await start(owner, `${GPU}timeout_sec = 4\nstop_sec = 1\nmax_silence_sec = 3600`);
    const { result: before } = await run(owner, 'pid');
    const hung = await owner.enqueue(task, {}, ONCE);
    const next = await run(owner, 'pid');
    expect(next.state).toBe('completed');
    expect(next.result).not.toBe(before);
    expect(await owner.ended(hung)).toMatchObject(end);
    expect(owner.runs()).toEqual([task]);
  });

  test.for([
    ['hangs through a crash of the broker', 'block', 'timeout_sec = 4'],
    ['grows', 'grow', 'max_memory_gib = 0.125'],
  ])('frees the GPU of a resident executor that %s', async ([, task, key], { owner }) => {
    const resident = `${GPU}resident = true\n`;
    await start(owner, `${resident}${key}\nstop_sec = 1\nmax_silence_sec = 3600\n${python('stt', resident)}`);
    const unruly = await owner.enqueue(task, { mib: 150, detached: false }, ONCE);
    await eventually(() => expect(owner.runs()).toEqual([task]));
    const next = await owner.enqueue('stt', { name: 'next' });
    if (task === 'block') process.kill((await owner.pids()).broker, 'SIGKILL');
    expect((await owner.ended(next)).state).toBe('completed');
    expect((await owner.ended(unruly)).error.message).toContain(key.split(' ')[0]);
    expect((await run(owner, 'pid')).state).toBe('completed');
    expect(owner.runs()).toEqual([task, 'next']);
  });

  test('lets the other jobs finish first, also if a reload has added it', async ({ owner }) => {
    const up = await start(owner, 'stop_sec = 1');
    const other = await owner.enqueue('pid', { until: 'go' }, ONCE);
    const { result: before } = await run(owner, 'pid');
    owner.configure(python('unruly', 'stop_sec = 1\ntimeout_sec = 600').replace('stt.py', 'unruly.py'));
    await owner.ok('reload');
    expect((await run(owner, 'hang', {}, { timeoutMs: 1_000 })).error.type).toBe('timeout');
    await up.says('up.part_drains');
    const next = await owner.enqueue('pid', {}, ONCE);
    owner.write('go');
    expect((await owner.ended(other)).result).toBe(before);
    expect([undefined, before]).not.toContain((await owner.ended(next)).result);
  });

  test('is not needed to learn of a hung handler, and of its remedy', { timeout: 300_000 }, async ({ owner }) => {
    await start(owner, `${GPU}stop_sec = 1`);
    const hung = await owner.enqueue('hang', {}, { ...ONCE, timeoutMs: 1_000 });
    const next = await owner.enqueue('pid', {});
    await owner.ended(hung);
    await expect
      .poll(async () => (await owner.status()).troubles, { timeout: 150_000, interval: 2_000 })
      .toMatchObject([{ code: 'work_stuck' }]);
    const out = expect.stringContaining('reelhost restart unruly');
    await eventually(async () => expect(await owner.run('health')).toMatchObject({ code: 4, out }));
    await eventually(async () => expect(await owner.run('doctor')).toMatchObject({ out }));
    expect((await owner.run('metrics', 'write', '-')).out).toMatch(/^reelhost_healthy 0$/m);
    await eventually(() => owner.ok('health', '--live'));
    await owner.ok('restart', 'unruly');
    expect((await owner.ended(next)).state).toBe('completed');
    await eventually(() => owner.ok('health'));
  });
});

describe.runIf(requires('python'))('max_memory_gib', () => {
  const EXCESS = /needed [\d.]+ GiB of memory, but the limit is [\d.]+ GiB; raise its max_memory_gib/;

  test.runIf(requires('linux'))('counts the executor and its programs, and shared pages once', async ({ owner }) => {
    await start(owner, `${GPU}max_memory_gib = 0.125`);
    expect((await run(owner, 'share', { mib: 50 })).state).toBe('completed');
    for (const detached of [false, true]) {
      const { error } = await run(owner, 'grow', { mib: 150, detached });
      expect(error).toMatchObject({ type: 'executor_lost', message: expect.stringMatching(EXCESS) });
      expect((await run(owner, 'lock')).state).toBe('completed');
    }
  });

  test.runIf(requires('linux')).for([10, 3_000])('lets a result wait %i ms for a broker', async (ms, { owner }) => {
    const up = await start(owner, `max_memory_gib = 0.125\n[restart]\nfirst_pause_ms = ${ms}`);
    const id = await owner.enqueue('leak', { mib: 150, until: 'go' }, ONCE);
    await eventually(() => expect(owner.runs()).toEqual(['leak']));
    process.kill((await owner.pids()).broker, 'SIGKILL');
    await up.says('SIGKILL');
    owner.write('go');
    expect((await owner.ended(id)).state).toBe('completed');
    await up.says('up.part_too_large');
  });

  test('is named in the status of an executor that cannot start within it', async ({ owner }) => {
    await start(owner, 'max_memory_gib = 0.001\n[restart]\nmax_deaths = 0');
    const trouble = expect.objectContaining({ code: 'part_given_up', message: expect.stringMatching(EXCESS) });
    await eventually(async () => expect((await owner.status()).troubles).toContainEqual(trouble));
  });
});

describe.runIf(requires('python'))('a command that an executor has queued', () => {
  const program = `import os, time
memory = b"x" * (300 << 20)
time.sleep(1)
open("runs", "w").write("command")
while not os.path.exists("go"): time.sleep(0.1)`;

  test.for(['resident = true', 'max_memory_gib = 0.25'])(
    'does not count as one of its programs, with %s',
    async (key, { owner }) => {
      await start(owner, GPU + key);
      const argv = [process.execPath, CLI, 'submit', '--', 'python3', '-c', program];
      const { result: id } = await run(owner, 'call', { argv });
      await eventually(async () => expect(owner.runs()[0] ?? (await owner.inspect(id)).completed_at).not.toBeNull());
      await owner.ok('restart', 'unruly', '--wait');
      owner.write('go');
      expect(await owner.ended(id)).toMatchObject({ state: 'completed', attempt: 1 });
    },
  );
});
