/** Real pipelines with an unbuffered Python, suspended and continued through the gate. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OPEN_GATE } from '@reelhost/daemon/pauses/work-gate';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, describe, expect, test } from 'vitest';
import { runChild } from './child.js';
import { markerSequence, ownerMarker } from './marker.js';
import { livingMembers, processTable } from './process-tree.js';
import { WorkHold } from './work-hold.js';

const LONG_WAIT = { timeout: 60_000 };
const CLOSED = { ...OPEN_GATE, isOpen: false, holdsRunning: true };
/** Far more than a pipe holds, so the writer blocks in the middle. */
const BYTES = 3_000_000;
const PRELUDE = `import os, signal, subprocess, sys, threading, time
def until(name):
    while not os.path.exists(name): time.sleep(0.2)
def ready():
    with open('pid.new', 'w') as file: file.write(str(os.getpid()))
    os.rename('pid.new', 'pid')
def write(): ready(); sys.stdout.buffer.write(bytes(${BYTES}))
def spin():
    while True: pass
def thread(work): threading.Thread(target=work, daemon=True).start()
`;
const PYTHON = 'python3 -S writer.py';
const READER = '{ until [ -e go ]; do sleep 0.1; done; wc -c; }';
const PIPELINE = `${PYTHON} | ${READER}`;
const nextMarker = markerSequence(ownerMarker());
const scope = new Scope();
afterEach(() => scope.close());

async function start(python: string, script = PIPELINE) {
  const cwd = await scope.tempDir('pipe');
  writeFileSync(join(cwd, 'writer.py'), PRELUDE + python);
  const [hold, cancel, stages, chunks] = [new WorkHold(), new AbortController(), [], []];
  const run = { timeLimitMs: Number.POSITIVE_INFINITY, sessionDir: cwd, progress: ({ stage }) => stages.push(stage) };
  const job = { tree: undefined, release: undefined };
  const output = runChild({
    program: '/bin/bash',
    argv: ['-c', script],
    cwd,
    env: { PATH: process.env.PATH, PYTHONUNBUFFERED: '1' },
    marker: nextMarker(),
    signal: cancel.signal,
    leftovers: { graceMs: 60_000, isHeld: () => false },
    onStdout: (chunk) => chunks.push(chunk),
    onStarted: (_pid, _stop, tree) => Object.assign(job, { tree, release: hold.attend(tree, run) }),
  }).then(() => {
    job.release();
    return chunks.join('').trim();
  });
  const abort = () => {
    cancel.abort();
    return output;
  };
  scope.defer('the job', abort);
  await expect.poll(() => existsSync(join(cwd, 'pid')), LONG_WAIT).toBe(true);
  const pid = Number(readFileSync(join(cwd, 'pid'), 'utf8'));
  const touch = (name: string) => writeFileSync(join(cwd, name), '');
  return {
    hold,
    stages,
    pid,
    abort,
    touch,
    isStopped: () => processTable().get(pid).isStopped,
    unstopped: () => livingMembers(job.tree).filter((each) => !processTable().get(each)?.isStopped),
    blocked: () => expect.poll(() => readFileSync(`/proc/${pid}/wchan`, 'utf8'), LONG_WAIT).toContain('pipe_write'),
    async suspend() {
      stages.length = 0;
      hold.apply(CLOSED);
      await expect.poll(() => stages, LONG_WAIT).toContain('paused');
    },
    finish() {
      hold.apply(OPEN_GATE);
      touch('go');
      return output;
    },
  };
}

describe.runIf(requires('linux', 'python'))('an unbuffered Python', () => {
  const SLOW_COUNT = `import os, time
count = 0
while data := os.read(0, 4096):
    count += len(data)
    if not os.path.exists("go"): time.sleep(0.02)
print(count)`;

  test.each([
    ['a pipe', PIPELINE],
    ['a named pipe', `mkfifo fifo; ${PYTHON} > fifo & ${READER} < fifo`],
    ['its own child', `exec ${PYTHON} > >(${READER})`],
    ['a Python that itself never blocks', `${PYTHON} | python3 -Sc '${SLOW_COUNT}' | cat`],
  ])('loses no byte of a write to %s, also if the pause is repeated', async (_, script) => {
    const job = await start("thread(lambda: until('go')); write()", script);
    await job.blocked();
    await job.suspend();
    await job.suspend();
    await expect.poll(job.unstopped, { timeout: 10_000 }).toEqual([job.pid]);
    expect(await job.finish()).toBe(String(BYTES));
  });

  test.each([
    ['never fills its pipe', "ready(); until('go')"],
    ['has a busy thread', 'thread(spin); write()'],
  ])('is stopped after the others if it %s', async (_, python) => {
    const job = await start(python);
    const suspended = job.suspend();
    expect([job.stages, job.isStopped()]).toEqual([['pausing'], false]);
    await suspended;
    await expect.poll(job.unstopped, LONG_WAIT).toEqual([]);
  });

  test.each([
    ['uses the CPU', 'spin()'],
    ['starts a process', "subprocess.run(['sleep', '600'])"],
    ['ends the write', 'signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)'],
  ])('is stopped during the pause when a thread %s', async (_, work) => {
    const handler = 'signal.signal(signal.SIGUSR1, lambda *_: None)';
    const job = await start(`${handler}; thread(lambda: (until('wake'), ${work})); write(); until('go')`);
    await job.blocked();
    await job.suspend();
    expect(job.isStopped()).toBe(false);
    job.touch('wake');
    await expect.poll(job.unstopped, LONG_WAIT).toEqual([]);
  });

  test('is not stopped if a resume or a cancel comes while it is given time to block', async () => {
    const resumed = await start("ready(); until('go'); write()");
    const cleanUp = "signal.signal(signal.SIGTERM, lambda *_: (time.sleep(1.3), os.write(3, b'clean'), sys.exit()))";
    const cancelled = await start(`${cleanUp}; ready(); until('go')`, `exec 3>&1; ${PIPELINE}`);
    for (const { hold } of [resumed, cancelled]) hold.apply(CLOSED);
    resumed.hold.apply(OPEN_GATE);
    expect(await cancelled.abort()).toBe('clean');
    for (const { stages } of [resumed, cancelled]) expect(stages).toEqual(['pausing', 'resumed']);
    expect(await resumed.finish()).toBe(String(BYTES));
  });

  test.each([
    ['the variable is empty', `PYTHONUNBUFFERED= ${PIPELINE}`],
    ['it writes to the output of the job', `${PYTHON}; :`],
    ['it writes to /dev/null', `${PYTHON} > /dev/null; :`],
    ['it writes to a file that the job reads', `: > log; exec < log; ${PYTHON} > log; :`],
    ['it only reads a pipe', `yes | ${PYTHON}`],
  ])('is stopped at once if %s', async (_, script) => {
    const job = await start("print('line'); ready(); until('go')", script);
    job.hold.apply(CLOSED);
    expect(job.stages).toEqual(['paused']);
    await expect.poll(job.unstopped, LONG_WAIT).toEqual([]);
  });
});
