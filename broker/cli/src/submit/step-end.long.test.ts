/** What happens to a step's program when its `reelhost` command gets a signal or dies. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';
import { requires } from '@reelhost/fixtures/harness';
import { createExecutor } from '@reelhost/sdk';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const CONFIG = '[[task]]\nname = "script"\ncommand = ["bash", "-e", "script.sh"]\noutputs = []\n';
const gate = (name: string): string => `until test -e ${name}; do sleep 0.05; done`;
/** It works until `go` exists. At SIGTERM it saves until then. Either way, it writes `out` last. */
const PROGRAM = `trap 'touch saving; ${gate('go')}; echo saved >out; exit' TERM
echo $$ >pid.new; mv pid.new pid; ${gate('go')}; echo step >out`;
const STEP = 'reelhost submit --no-outputs --step slow -- sh program.sh';
const IN_BACKGROUND = `${STEP} & command=$!; echo $command >command`;

const has = (owner: Owner, name: string) => existsSync(join(owner.dir, name));
const read = (owner: Owner, name: string) => readFileSync(join(owner.dir, name), 'utf8').trim();
const sees = (owner: Owner, name: string) => eventually(() => expect(has(owner, name), name).toBe(true));

async function submit(owner: Owner, script: string, config = ''): Promise<string> {
  owner.write('program.sh', PROGRAM);
  owner.write('script.sh', script);
  await owner.up(`${CONFIG}working_dir = ${JSON.stringify(owner.dir)}\n${config}`);
  return owner.ok('submit', 'script');
}

/** Starts the script, and waits for the step's program. `gone` waits for the end of that program. */
async function start(owner: Owner, script: string, config = '') {
  const id = await submit(owner, script, config);
  await sees(owner, 'pid');
  const pid = Number(read(owner, 'pid'));
  const mark = processMark(pid);
  const isRunning = () => !hasProcessEnded(pid, mark);
  return { id, isRunning, gone: () => eventually(() => expect(isRunning()).toBe(false)) };
}

const signalCommand = (owner: Owner, signal: string) => process.kill(Number(read(owner, 'command')), signal);

/** Kills the broker, calls `meanwhile`, and waits for the next broker. */
async function withoutBroker(owner: Owner, meanwhile: () => unknown): Promise<void> {
  const { up } = await owner.status();
  const { broker } = await owner.pids();
  const mark = processMark(broker);
  process.kill(up.pid, 'SIGSTOP');
  try {
    process.kill(broker, 'SIGKILL');
    await eventually(() => expect(hasProcessEnded(broker, mark)).toBe(true));
    await meanwhile();
  } finally {
    process.kill(up.pid, 'SIGCONT');
  }
  await eventually(() => owner.ask((client) => client.inspect('stats')));
}

async function expectDone(owner: Owner, id: string, out: string): Promise<void> {
  expect(await owner.ended(id)).toMatchObject({ state: 'completed' });
  expect(read(owner, 'out')).toBe(out);
}

describe.concurrent('a step still finishes', () => {
  test('after a pause, and restarts of the broker during and after that pause', async ({ owner }) => {
    const { id } = await start(owner, STEP);
    await owner.ok('pause', '--now');
    await withoutBroker(owner, () => undefined);
    await owner.ok('resume');
    await withoutBroker(owner, () => undefined);
    owner.write('go');
    await expectDone(owner, id, 'step');
  });

  test('under nohup setsid, whose shell has exited', async ({ owner }) => {
    const { id } = await start(owner, `sh -c 'nohup setsid ${STEP} >/dev/null 2>&1 &'; touch left; ${gate('end')}`);
    await sees(owner, 'left');
    owner.write('go');
    await eventually(async () => expect((await owner.inspect(id)).steps).toBeUndefined());
    owner.write('end');
    await expectDone(owner, id, 'step');
  });

  test('as a plain job, after its script', async ({ owner }) => {
    const { id } = await start(owner, 'reelhost submit --no-outputs -- sh program.sh >inner');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed' });
    owner.write('go');
    await expectDone(owner, read(owner, 'inner'), 'step');
  });

  test.for(['kill $command', 'kill -9 $command'])(
    'or is stopped as a server by a last line %s',
    async (line, { owner }) => {
      const { id, gone } = await start(owner, `${IN_BACKGROUND}; ${gate('pid')}; ${line}`);
      expect(await owner.ended(id)).toMatchObject({ state: 'completed' });
      owner.write('go');
      await gone();
    },
  );
});

describe.concurrent("if a step's command dies, the step's program gets SIGKILL", () => {
  const FALLBACK = `${IN_BACKGROUND}; wait $command || echo fallback >out; ${gate('end')}`;

  async function expectKilled(owner: Owner, { id, gone }: Awaited<ReturnType<typeof start>>): Promise<void> {
    await gone();
    for (const name of ['go', 'end']) owner.write(name);
    await expectDone(owner, id, 'fallback');
    // The 30 s after a SIGTERM end with a SIGKILL too, but with a warning.
    expect((await owner.run('logs')).out).not.toContain('after SIGTERM');
  }

  test("from Python's timeout", async ({ owner }) => {
    owner.write(
      'script.py',
      `import os, subprocess, time
step = subprocess.Popen("${STEP}".split())
while not os.path.exists("pid"): time.sleep(0.05)
try: step.wait(timeout=0.1)
except subprocess.TimeoutExpired:
    step.kill()
    step.wait()
    open("out", "w").write("fallback")`,
    );
    const id = await submit(owner, 'exec python3 script.py');
    await expectDone(owner, id, 'fallback');
    const pid = Number(read(owner, 'pid'));
    await eventually(() => expect(existsSync(`/proc/${pid}`)).toBe(false));
    expect(has(owner, 'saving')).toBe(false);
  });

  test('also in a nested step', async ({ owner }) => {
    const step = await start(owner, FALLBACK.replace(STEP, `reelhost submit --no-outputs --step outer -- ${STEP}`));
    signalCommand(owner, 'SIGKILL');
    await expectKilled(owner, step);
    expect(has(owner, 'saving')).toBe(false);
  });

  test('also if a TypeScript handler runs it', async ({ owner, onTestFinished }) => {
    const tasks = { handled: (_, job) => job.run(['sh', 'program.sh'], { cwd: owner.dir }).then(() => null) };
    const executor = createExecutor({ tasks, socketPath: owner.places.socket, onEvent: () => undefined });
    onTestFinished(() => executor.stop({ graceMs: 0 }));
    const script = `${gate('served')}; ${FALLBACK.replace(STEP, 'reelhost submit --step slow handled')}`;
    const served = executor.start().then(() => owner.write('served'));
    const [step] = await Promise.all([start(owner, script), served]);
    signalCommand(owner, 'SIGKILL');
    await expectKilled(owner, step);
    expect(has(owner, 'saving')).toBe(false);
  });

  test.for([
    ['a step', STEP],
    ['a nested step', `reelhost submit --no-outputs --step outer -- ${STEP}`],
  ])('while the broker is down, and before it is back, in %s', async ([, command], { owner }) => {
    const step = await start(owner, FALLBACK.replace(STEP, command));
    await withoutBroker(owner, () => signalCommand(owner, 'SIGKILL') && step.gone());
    await expectKilled(owner, step);
    expect(has(owner, 'saving')).toBe(false);
  });

  test('during its cancel, as from timeout -k', async ({ owner }) => {
    const step = await start(owner, FALLBACK.replace(STEP, `timeout -k 3 600 ${STEP}`));
    signalCommand(owner, 'SIGALRM');
    await expectKilled(owner, step);
    expect(has(owner, 'saving')).toBe(true);
  });

  test.for(['is down', 'has restarted'])('during its cancel, if the broker %s', async (when, { owner }) => {
    const step = await start(owner, FALLBACK);
    signalCommand(owner, 'SIGTERM');
    await sees(owner, 'saving');
    await withoutBroker(owner, () => when === 'is down' && signalCommand(owner, 'SIGKILL'));
    if (when === 'has restarted') signalCommand(owner, 'SIGKILL');
    await expectKilled(owner, step);
  });

  test.runIf(requires('system-ffmpeg'))('also if that is an unchecked ffmpeg', async ({ owner }) => {
    const encode = 'reelhost run --step slow --unchecked -- -re -f lavfi -i testsrc -t 600 -c:v mpeg4 out.mp4';
    const id = await submit(owner, FALLBACK.replace(STEP, encode), '[[executor]]\nname = "ffmpeg"');
    await sees(owner, 'out.mp4');
    const [step] = (await owner.inspect(id)).steps;
    signalCommand(owner, 'SIGKILL');
    await eventually(async () => expect((await owner.inspect(step.id)).state).toBe('cancelled'));
    await eventually(async () => expect((await owner.inspect(step.id)).stopping).toBeUndefined());
    owner.write('end');
    await expectDone(owner, id, 'fallback');
    // At SIGTERM, ffmpeg would have written the index.
    expect(readFileSync(join(owner.dir, 'out.mp4')).includes('moov')).toBe(false);
  });
});

describe.runIf(requires('bubblewrap')).concurrent('a script in a PID namespace of its own', () => {
  /** The first queued command must come from outside, where it can see `up`. */
  function enclosed(owner: Owner, script: string): string {
    owner.write('inner.sh', script);
    return 'reelhost submit --no-outputs --wait -- true; bwrap --dev-bind / / --unshare-pid --proc /proc --as-pid-1 bash inner.sh';
  }

  test('fails if it forgets a step, whose command the kernel then kills', async ({ owner }) => {
    const { id, gone } = await start(owner, enclosed(owner, `${IN_BACKGROUND}; ${gate('end')}`));
    owner.write('end');
    expect((await owner.ended(id)).error).toMatchObject({ type: 'step_unfinished' });
    await gone();
  });

  test("may kill a step's command, and run a fallback", async ({ owner }) => {
    const script = `${IN_BACKGROUND}; ${gate('late')}; kill -9 $command; echo fallback >out; ${gate('end')}`;
    const { id, gone } = await start(owner, enclosed(owner, script));
    owner.write('late');
    await gone();
    for (const name of ['go', 'end']) owner.write(name);
    await expectDone(owner, id, 'fallback');
    expect(has(owner, 'saving')).toBe(false);
  });
});

describe.concurrent("a step's command exits only after the step's program", () => {
  const SCRIPT = `${IN_BACKGROUND}; wait $command || echo $? $(cat out) >out`;
  /** Longer than the command waits if its script is being ended. */
  const SLOW_SAVE = `${gate('saving')}; sleep 2; touch go`;

  test.for([
    ['SIGTERM', 143],
    ['SIGINT', 130],
    ['SIGHUP', 129],
  ] as const)('at %s', async ([signal, code], { owner }) => {
    const { id } = await start(owner, `(${SLOW_SAVE}) & ${SCRIPT}`);
    signalCommand(owner, signal);
    await expectDone(owner, id, `${code} saved`);
  });

  test('at a SIGTERM while the broker is down', async ({ owner }) => {
    const { id } = await start(owner, `(${SLOW_SAVE}) & ${SCRIPT}`);
    await withoutBroker(owner, () => signalCommand(owner, 'SIGTERM'));
    await expectDone(owner, id, '143 saved');
  });

  test('at a SIGTERM while the host drains', async ({ owner }) => {
    await start(owner, `(${SLOW_SAVE}) & ${SCRIPT}`);
    await owner.ok('stop', '--drain');
    signalCommand(owner, 'SIGTERM');
    await eventually(() => expect(read(owner, 'out')).toBe('143 saved'));
  });

  test('after a cancel of the step alone', async ({ owner }) => {
    const { id } = await start(owner, `(${SLOW_SAVE}) & ${SCRIPT}`);
    const [step] = (await owner.inspect(id)).steps;
    await owner.ask((client) => client.cancel(step.id));
    await expectDone(owner, id, '1 saved');
  });
});

describe.concurrent('a script that is being ended', () => {
  const TRAP = "trap 'touch trapped; exit 1' TERM";
  const cancel = (owner: Owner, id: string) => owner.ask((client) => client.cancel(id));
  async function afterCancel(owner: Owner, id: string, then: () => Promise<unknown>): Promise<void> {
    await cancel(owner, id);
    await sees(owner, 'saving');
    await then();
  }

  const force = (owner: Owner) => owner.ok('restart', 'task script', '--now');
  /** The save outlasts the second for which the command waits at a forced stop. */
  const COPYING = `trap 'cp out copy; touch trapped; exit 1' TERM
(trap '' TERM; ${gate('saving')}; sleep 2; touch go) &`;

  test.for([
    ['a cancel', STEP, cancel],
    ['a cancel, with a nested step,', `reelhost submit --no-outputs --step outer -- ${STEP}`, cancel],
    ['a stop', STEP, (owner: Owner) => owner.ok('stop')],
    ['its timeout', STEP, () => undefined],
  ] as const)('by %s runs its trap after its step has saved', async ([cause, step, end], { owner }) => {
    const config = cause === 'its timeout' ? 'timeout_sec = 25' : 'idempotent = true\nstop_sec = 1';
    const { id } = await start(owner, `${COPYING} ${step}`, config);
    await end(owner, id);
    await sees(owner, 'trapped');
    expect(read(owner, 'copy')).toBe('saved');
  });

  test('runs its trap after 30 s if its step goes on, and gets SIGKILL after 60 s', async ({ owner }) => {
    // A handler's step cannot be killed, so only the command's own limit ends the wait.
    async function endless(): Promise<null> {
      owner.write('begun');
      await sees(owner, 'trapped');
      return null;
    }
    const options = { socketPath: owner.places.socket, onEvent: () => undefined, abortGraceMs: 600_000 };
    const executor = createExecutor({ ...options, tasks: { endless } });
    const trap = `trap 'touch trapped; sleep 600' TERM`;
    const id = await submit(owner, `${trap}; ${gate('served')}; reelhost submit --step slow endless`);
    await executor.start();
    try {
      owner.write('served');
      await sees(owner, 'begun');
      const cancelledAt = performance.now();
      const cancelled = owner.ok('cancel', id);
      await sees(owner, 'trapped');
      expect(performance.now() - cancelledAt).toBeGreaterThan(30_000);
      await cancelled;
      await eventually(async () => expect((await owner.inspect(id)).stopping).toBeUndefined());
      expect((await owner.run('follow', id)).err).toContain('still running 60 s after SIGTERM');
    } finally {
      await executor.stop({ graceMs: 0 });
    }
  });

  test.for([
    ['a forced restart of its task', force],
    ['a cancel and then a forced restart', (owner: Owner, id: string) => afterCancel(owner, id, () => force(owner))],
    [
      'a cancel and then a crash of the broker',
      (owner: Owner, id: string) => afterCancel(owner, id, () => withoutBroker(owner, () => sees(owner, 'trapped'))),
    ],
  ] as const)('by %s runs its trap at once, and its step still saves', async ([cause, end], { owner }) => {
    const { id, isRunning } = await start(owner, `${TRAP}; ${STEP}`);
    await end(owner, id);
    await Promise.all([sees(owner, 'trapped'), sees(owner, 'saving')]);
    await owner.ended(id);
    // This lets the broker see the end of the command once more.
    if (!cause.includes('broker')) await withoutBroker(owner, () => undefined);
    expect(isRunning()).toBe(true);
    owner.write('go');
    await eventually(() => expect(read(owner, 'out')).toBe('saved'));
  });

  test("by a forced restart may kill its step's command, and the step still saves", async ({ owner }) => {
    const { id } = await start(owner, `trap 'kill -9 $command; sleep 1' TERM; ${IN_BACKGROUND}; wait`);
    await owner.ok('restart', 'task script', '--now');
    await Promise.all([owner.ended(id), sees(owner, 'saving')]);
    owner.write('go');
    await eventually(() => expect(read(owner, 'out')).toBe('saved'));
  });

  test('by its timeout while the broker is down lets its step save', async ({ owner }) => {
    const { isRunning } = await start(owner, `${TRAP}; ${STEP}`, 'timeout_sec = 25');
    await withoutBroker(owner, async () => {
      await sees(owner, 'trapped');
      // Give an executor that kills the step the time to do so.
      await owner.spawn('sleep', '1').ended;
      expect(isRunning()).toBe(true);
    });
    await sees(owner, 'saving');
    owner.write('go');
    await eventually(() => expect(read(owner, 'out')).toBe('saved'));
  });

  test.for([
    ['a running step', `${STEP}; touch after`],
    ['a step that it requests after the cancel', `sh program.sh; ${STEP}; touch after`],
  ])('runs its trap if its executor is late, with %s', async ([, rest], { owner }) => {
    const { id } = await start(owner, `${TRAP}; echo $PPID >executor; ${rest}`);
    const executor = Number(read(owner, 'executor'));
    process.kill(executor, 'SIGSTOP');
    await cancel(owner, id);
    owner.write('go');
    // Give a command that exits too early the time to do so.
    await owner.spawn('sleep', '3').ended;
    process.kill(executor, 'SIGCONT');
    await eventually(async () => expect((await owner.inspect(id)).stopping).toBeUndefined());
    expect([has(owner, 'trapped'), has(owner, 'after')]).toEqual([true, false]);
  });

  test('gets the refusal of a step in its trap without a wait', async ({ owner }) => {
    const trap = "trap 'timeout 20 reelhost submit --step clean -- true || echo $? >trapped; exit 1' TERM";
    const { id } = await start(owner, `${trap}; ${STEP}`);
    await afterCancel(owner, id, async () => owner.write('go'));
    await eventually(() => expect(read(owner, 'trapped')).toBe('2'));
  });
});
