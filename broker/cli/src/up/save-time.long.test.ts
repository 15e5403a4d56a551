/** The processes of a task or a queued command have 30 s after SIGTERM to save their work. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { descendantsOf, requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

/** Longer than the 5 s of leftovers and the 5 s after them, and than the SDK's and the broker's 10 s for an abort. */
const LONG = 13;
const ENDLESS = 600;

/** Notes each SIGTERM, saves for as many seconds as its argument says, and exits with 0. */
const TRAINER = `import os, signal, sys, time
def note(text):
    print(text, flush=True)
    with open("runs", "a") as runs: runs.write(text + "\\n")
if os.path.exists("go") or (os.path.exists("runs") and "began" in open("runs").read()):
    note("resumed"); sys.exit()
signals = []
signal.signal(signal.SIGTERM, lambda *_: (signals.append(1), note("TERM")))
with open("pid", "w") as pid: pid.write(str(os.getpid()))
note("began")
while not signals: time.sleep(0.1)
if "greedy" in sys.argv: memory = b"x" * 400_000_000
time.sleep(int(sys.argv[1]))
note("saved")`;

const trainer = (seconds: number) => `python3 train.py ${seconds}`;
const LAUNCHERS = {
  'is the trainer': `exec ${trainer(LONG)}`,
  'dies of the signal': `${trainer(LONG)}; :`,
  'passes the signal on and waits': `${trainer(LONG)} & trap 'kill $!' TERM; wait; wait`,
  'passes the signal on and exits': `${trainer(LONG)} & trap 'kill $!' TERM; wait`,
};
const SAVED = ['began', 'TERM', 'saved'];

const task = (script: string, keys = '') =>
  `[[task]]\nname = "train"\ncommand = ${JSON.stringify(['sh', '-c', script])}\noutputs = []\nstop_sec = 1\n${keys}\n`;
const pidOf = (owner: Owner) => Number(readFileSync(join(owner.dir, 'pid'), 'utf8'));
const sees = (owner: Owner, event: string) => eventually(() => expect(owner.runs()).toContain(event));
const cancel = (owner: Owner, id: string) => owner.ask((client) => client.cancel(id));
const outputOf = async (owner: Owner, id: string) => Object.values(await owner.run('follow', id)).join('\n');

async function begin(owner: Owner, config: string, options = {}) {
  owner.write('train.py', TRAINER);
  const up = await owner.up(config);
  const id = await owner.enqueue('train', {}, { cwd: owner.dir, ...options });
  await sees(owner, 'began');
  return { up, id };
}

/** Returns the seconds after SIGTERM at which the job's output says that SIGKILL was sent. */
async function killedAfter(owner: Owner, id: string) {
  return Number(/still running (\d+) s after SIGTERM/.exec(await outputOf(owner, id))?.[1]);
}

describe.runIf(requires('linux', 'python')).concurrent('after SIGTERM', () => {
  test.for(['is the trainer', 'dies of the signal'])(
    'a cancelled command that %s saves, and keeps its resource until then',
    async (launcher, { owner }) => {
      owner.write('train.py', TRAINER);
      await owner.up('[resources]\ngpu = 1');
      const submit = (script: string) => owner.ok('submit', '--no-outputs', '--uses', 'gpu', '--', 'sh', '-c', script);
      const id = await submit(LAUNCHERS[launcher]);
      await sees(owner, 'began');
      const next = await submit('echo next >> runs');
      await cancel(owner, id);
      await owner.ended(next);
      expect(owner.runs()).toEqual([...SAVED, 'next']);
      expect((await owner.ended(id)).state).toBe('cancelled');
    },
  );

  test('a cancelled job keeps its slot, also through a restart of the broker', async ({ owner }) => {
    const { id } = await begin(owner, task(`exec ${trainer(25)}`));
    const next = await owner.enqueue('train', {}, { cwd: owner.dir });
    await cancel(owner, id);
    await sees(owner, 'TERM');
    await owner.ok('restart', 'broker');
    await owner.ended(next);
    expect(owner.runs()).toEqual([...SAVED, 'resumed']);
  });

  test('a job that has timed out saves before its retry starts in a free slot', async ({ owner }) => {
    const { id } = await begin(owner, task(`exec ${trainer(LONG)}`, 'concurrency = 2'), {
      timeoutMs: 8_000,
      retries: 1,
    });
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', attempt: 2 });
    expect(owner.runs()).toEqual([...SAVED, 'resumed']);
  });

  test('a job that has timed out fails only after its save, although it exits with 0', async ({ owner }) => {
    const { id } = await begin(owner, task(`exec ${trainer(LONG)}`), { timeoutMs: 8_000 });
    expect((await owner.ended(id)).error.type).toBe('timeout');
    expect(owner.runs()).toEqual(SAVED);
  });

  test.for([
    ['is the trainer', ''],
    ['dies of the signal', ''],
    ['dies of the signal', 'stop_signal = "SIGUSR1"'],
    ['passes the signal on and waits', 'stop_signal = "SIGTERM"'],
    ['passes the signal on and exits', 'stop_signal = "SIGTERM"'],
  ])('a stop of the service lets a program that %s save after one signal (%s)', async ([launcher, keys], { owner }) => {
    const { up, id } = await begin(owner, task(LAUNCHERS[launcher], `idempotent = true\n${keys}`));
    up.child.kill('SIGTERM');
    expect((await up.ended).err).not.toContain('ended_by_force');
    expect(owner.runs()).toEqual(SAVED);
    await owner.up();
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', result: { stdout: 'resumed\n' } });
  });

  test('a stop waits for the save of a cancelled job, and sends no second signal', async ({ owner }) => {
    const { id } = await begin(owner, task(`exec ${trainer(LONG + 5)}`));
    await cancel(owner, id);
    await owner.ok('stop', '--wait');
    expect(owner.runs()).toEqual(SAVED);
  });

  test('a shutdown that signals every process lets a program save', async ({ owner }) => {
    const { up, id } = await begin(owner, task(LAUNCHERS['dies of the signal'], 'idempotent = true'));
    const pids = [Number(up.child.pid), ...descendantsOf(Number(up.child.pid))];
    for (const pid of pids) if (isProcessAlive(pid)) process.kill(pid, 'SIGTERM');
    await up.ended;
    expect(owner.runs()).toContain('saved');
    await owner.up();
    expect((await owner.ended(id)).result?.stdout).toBe('resumed\n');
  });

  test('a program saves although up was killed', async ({ owner }) => {
    const { up } = await begin(owner, task(`exec ${trainer(LONG)}`).replace('stop_sec = 1', 'stop_sec = 600'));
    up.child.kill('SIGKILL');
    await eventually(() => expect(isProcessAlive(pidOf(owner))).toBe(false));
    expect(owner.runs()).toEqual(SAVED);
  });

  test.for([LONG, 0])('the successor of a killed up waits for a save of %i s', async (seconds, { owner }) => {
    const config = task(`exec ${trainer(seconds)}`, 'idempotent = true').replace('stop_sec = 1', 'stop_sec = 600');
    const { up, id } = await begin(owner, config);
    up.child.kill('SIGKILL');
    await eventually(() => expect(isProcessAlive(Number(up.child.pid))).toBe(false));
    await owner.start('up').says('broker.ready');
    expect(owner.runs().slice(0, 3)).toEqual(SAVED);
    expect((await owner.ended(id)).result?.stdout).toBe('resumed\n');
  });

  test.runIf(requires('bubblewrap'))('a sandboxed program saves after its launcher has died', async ({ owner }) => {
    const script = `sh -c 'trap "sleep ${LONG}; echo saved >&2; exit" TERM; echo began >&2; sleep 600 & wait'; :`;
    await owner.up(task(script, 'sandbox = true'));
    const id = await owner.enqueue('train', {}, { cwd: owner.dir });
    await owner.start('follow', id).says('began');
    await cancel(owner, id);
    await eventually(async () => expect(await outputOf(owner, id)).toContain('saved'));
  });

  test('SIGKILL follows after 30 s', async ({ owner }) => {
    const { id } = await begin(owner, task(`${trainer(ENDLESS)}; :`));
    await cancel(owner, id);
    await eventually(() => expect(isProcessAlive(pidOf(owner))).toBe(false));
    expect(await killedAfter(owner, id)).toBe(30);
  });

  test.for([
    ['stop --now', 'a running job'],
    ['stop --now', 'a cancel'],
    ['stop --now', 'a stop'],
    ['restart train --now', 'a running job'],
    ['restart train --now', 'a cancel'],
  ])('%s cuts the time short during %s', async ([command, during], { owner }) => {
    const { up, id } = await begin(owner, task(`${trainer(ENDLESS)}; :`) + task('sleep 600').replace('train', 'other'));
    const other = await owner.enqueue('other', {});
    if (during === 'a cancel') await cancel(owner, id);
    if (during === 'a stop') up.child.kill('SIGTERM');
    if (during !== 'a running job') await sees(owner, 'TERM');
    await owner.ok(...command.split(' '));
    await eventually(() => expect(isProcessAlive(pidOf(owner))).toBe(false));
    expect(owner.runs()).toEqual(['began', 'TERM']);
    if (command === 'stop --now') return void (await up.ended);
    const seconds = await killedAfter(owner, id);
    if (during === 'a running job') expect(seconds).toBe(2);
    else expect(seconds).toBeLessThan(30);
    expect((await owner.inspect(other)).state).toBe('executing');
  });

  test('a program that exceeds its memory while it saves is killed at once', async ({ owner }) => {
    const { id } = await begin(owner, task(`exec ${trainer(ENDLESS)} greedy`, 'max_memory_gib = 0.25'));
    await cancel(owner, id);
    await eventually(() => expect(isProcessAlive(pidOf(owner))).toBe(false));
    const output = await outputOf(owner, id);
    expect(output).toContain('max_memory_gib');
    expect(output).not.toContain('after SIGTERM');
  });

  test('the leftovers of a program that has ended by itself keep their 5 s', async ({ owner }) => {
    const { id } = await begin(owner, task(`${trainer(LONG)} & until [ -e pid ]; do sleep 0.1; done`));
    expect((await owner.ended(id)).result?.warnings).toEqual([expect.stringContaining('still running 5 s after sh')]);
    expect(owner.runs()).toEqual(['began', 'TERM']);
  });

  test('a program that exits at once costs no time', async ({ owner }) => {
    const { id } = await begin(owner, task(`${trainer(0)}; :`));
    expect(await owner.ask((client) => client.cancel(id, { waitMs: 20_000 }))).toMatchObject({ stopped: true });
    expect(owner.runs()).toEqual(SAVED);
  });
});
