/** The command executor as a process, with the real broker. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { processTable } from '@reelhost/daemon/platform/processes';
import { BrokerHome, Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, beforeAll, expect, test } from 'vitest';

const scope = new Scope();
const LONG_WAIT = { timeout: 60_000 };
let home: BrokerHome;
let client: BrokerClient;
let tasks = 0;
beforeAll(async () => {
  home = scope.use(new BrokerHome());
  await home.start();
  client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
});
afterAll(() => scope.close());

async function serve(command, ...flags) {
  tasks += 1;
  const task = `task-${tasks}`;
  const cwd = await scope.tempDir('cmd');
  const argv = ['executor', 'command', '--socket', home.socket, '--task', task, ...flags, '--', ...command];
  const executor = spawnReelhost(scope, argv, { env: { REELHOST_STOP_GRACE_MS: '0' } });
  const submit = (args = {}, more = {}) => client.enqueue({ task, args, cwd, timeoutMs: 600_000, ...more });
  return { task, cwd, executor, submit, outcome: async (args = {}, more = {}) => (await submit(args, more)).outcome };
}

test("runs in the submitter's directory, and reports output and failures", async () => {
  const { task, cwd, executor, submit, outcome } = await serve(
    ['cat', '{file}'],
    '--max-stdout-bytes=5',
    '--defaults={"file":"a b"}',
  );
  writeFileSync(join(cwd, 'a b'), 'hi\n');
  writeFileSync(join(cwd, 'big'), 'ä'.repeat(1e6));
  expect((await outcome()).result).toEqual({ exitCode: 0, stdout: 'hi\n', stderr: '' });
  expect((await outcome({ file: 'big' })).result).toMatchObject({ stdout: 'ää', stdoutTruncated: true });

  const failed = await submit({ file: 'absent' });
  const said = expect.stringContaining('cat: absent');
  expect((await failed.outcome).error).toMatchObject({
    type: 'command_failed',
    message: said,
    details: { exitCode: 1, stderr: said },
  });
  await expect
    .poll(() => executor.events, LONG_WAIT)
    .toContainEqual(expect.objectContaining({ event: 'job.log', jobId: failed.jobId, msg: said }));

  const option = await submit({ file: '--version' }, { retries: 3 });
  expect((await option.outcome).error.type).toBe('invalid_args');
  expect((await client.status(option.jobId)).attempt).toBe(1);
  expect((await outcome({ file: 'x'.repeat(3e6) })).error.message).toContain('too long');
  expect((await outcome({}, { cwd: join(cwd, 'gone') })).error.message).toContain('working directory');
  await client.openSession({ sessionId: 'remote', task });
  expect((await outcome({}, { sessionId: 'remote' })).error.type).toBe('unsupported_op');
});

test('names a missing program, and the signal that killed one', async () => {
  expect((await (await serve(['no-such-program'])).outcome()).error.message).toContain('not found');
  const killed = await serve(['sh', '-c', 'head -c 99999 /dev/zero; head -c 99999 /dev/zero >&2; kill -9 $$']);
  expect((await killed.outcome()).error).toMatchObject({
    message: 'sh was killed by SIGKILL, perhaps because memory ran out',
    details: { exitCode: 137, signal: 'SIGKILL' },
  });
});

test("a program has the submitter's umask", async () => {
  const { outcome } = await serve(['sh', '-c', 'umask']);
  for (const umask of [0, 0o027]) expect(Number.parseInt((await outcome({}, { umask })).result.stdout, 8)).toBe(umask);
  await expect(outcome({}, { umask: 0o1000 })).rejects.toMatchObject({ code: 'invalid_enqueue' });
});

test('names a declared output that is missing, and refuses one that the command cannot fill', async () => {
  const { executor, outcome } = await serve(['touch', './{name}'], '--outputs=["{name}", "{name}.txt"]');
  expect((await outcome({ name: '-a' })).result.exitCode).toBe(0);
  const warnings = () => executor.events.filter(({ event }) => event === 'job.log').map(({ msg }) => msg);
  await expect.poll(warnings, LONG_WAIT).toEqual([expect.stringContaining('/-a.txt cannot be flushed (ENOENT)')]);
  for (const outputs of ['["{other}"]', '[1]', '[', 'a.txt']) {
    const refused = (await serve(['touch', '{name}'], `--outputs=${outputs}`)).executor;
    expect((await refused.exited).code).toBe(2);
    expect(refused.stderr.all[0]).toContain('outputs');
  }
});

test('a program has its priority from the start', async () => {
  const { outcome } = await serve(['nice'], '--priority=low');
  expect(Number((await outcome()).result.stdout)).toBeGreaterThanOrEqual(5);
});

test('a program can open its output streams by name', async () => {
  const { outcome } = await serve(['sh', '-c', 'echo a; echo b > /dev/stdout; echo c > /dev/stderr']);
  expect((await outcome()).result).toEqual({ exitCode: 0, stdout: 'a\nb\n', stderr: 'c\n' });
});

test('leftovers may finish, and those that are killed are named', async () => {
  const { cwd, executor, outcome } = await serve(['sh', '-c', '{s}'], '--concurrency=3');
  const [late, endless, escaped] = await Promise.all(
    [
      `setsid sh -c '(sleep 0.3; echo file > out; echo late) &' &`,
      'for n in 1 2; do setsid sleep 600 >/dev/null 2>&1 & done; echo $!',
      `env -i setsid sh -c 'touch ready; until [ -e go ]; do sleep 0.1; done; echo stray' & until [ -e ready ]; do sleep 0.1; done`,
    ].map(async (s) => (await outcome({ s })).result),
  );
  expect(late).toEqual({ exitCode: 0, stdout: 'late\n', stderr: '' });
  expect(readFileSync(join(cwd, 'out'), 'utf8')).toBe('file\n');
  expect(endless.warnings).toEqual([expect.stringContaining('killed sleep (2 times)')]);
  expect(processTable().get(Number(endless.stdout))?.isAlive).not.toBe(true);
  expect(executor.events).toContainEqual(expect.objectContaining({ event: 'job.log', msg: endless.warnings[0] }));
  expect(escaped.warnings).toEqual([expect.stringContaining('still has the output of sh open')]);
  const next = await Promise.all([1, 2, 3].map(() => outcome({ s: 'touch go; sleep 0.5' })));
  expect(next.map(({ result }) => result.stdout)).toEqual(['', '', '']);
});

/** Exits with 0 on SIGTERM, and has a child in another session. */
const TREE = [
  process.execPath,
  '-e',
  `process.on('SIGTERM', () => process.exit(0));
  const child = child_process.spawn('sleep', ['600'], { detached: true });
  fs.writeFileSync('new', process.pid + ' ' + child.pid);
  fs.renameSync('new', 'pids');`,
];

async function startTree(...flags) {
  const served = await serve(TREE, ...flags);
  const job = await served.submit();
  const file = join(served.cwd, 'pids');
  await expect.poll(() => existsSync(file), LONG_WAIT).toBe(true);
  const pids = readFileSync(file, 'utf8').split(' ').map(Number);
  return { ...served, job, alive: () => pids.filter((pid) => processTable().get(pid)?.isAlive) };
}

test('a cancel is confirmed only when the tree is gone', async () => {
  const { job, alive } = await startTree();
  expect(alive()).toHaveLength(2);
  expect((await job.cancel({ waitMs: 20_000 })).stopped).toBe(true);
  expect(alive()).toEqual([]);
});

test("the task's timeout ends the tree, and exit code 0 is no success then", async () => {
  const { job, alive } = await startTree('--timeout-sec=8');
  expect(await job.outcome).toMatchObject({ state: 'discarded', error: { type: 'timeout' } });
  expect(alive()).toEqual([]);
});

test.each(['SIGKILL', 'SIGTERM'])(
  '%s to the executor ends the tree, and the job does not run twice',
  async (signal) => {
    const { job, alive, executor } = await startTree();
    executor.signal(signal);
    await expect.poll(alive, LONG_WAIT).toEqual([]);
    expect((await job.outcome).error.type).toBe('executor_lost');
  },
);

test('a program is suspended while the host may not work', async () => {
  const stateDir = await scope.tempDir('state');
  const gate = (closed) =>
    writeHostFile(stateDir, 'guestStatus', {
      schema: 'reelhost.guest-status/1',
      pid: process.pid,
      closed,
      rules: { running_work: 'pause' },
    });
  const { cwd, submit } = await serve(
    ['sh', '-c', 'echo 40% >&2; until [ -e go ]; do sleep 0.1; done; nice'],
    '--state-dir',
    stateDir,
    '--priority=lowest',
  );
  const job = await submit();
  for await (const { percent, stage } of job.progress()) {
    if (percent === 40) gate({ code: 'in_use', reason: 'in use', until: null });
    if (stage === 'paused') gate(null);
    if (stage === 'resumed') writeFileSync(join(cwd, 'go'), '');
  }
  expect((await job.outcome).result.stdout).toBe('19\n');
});
