/** The handler of a command task, called directly with real programs. */
import { ChildProcess } from 'node:child_process';
import { existsSync, mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { COMMAND_TASKS, orderFile, ordersFolder } from '@reelhost/daemon/commands/command-order';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';
import { Scope } from '@reelhost/fixtures/harness';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { afterAll, afterEach, expect, test, vi } from 'vitest';
import { Capture } from '../program/capture.js';
import { dependencyText } from '../program/dependency-values.js';
import { launchOf } from '../program/launch.js';
import { PipePool } from '../program/output-pipes.js';
import { openStdin } from '../program/stdin.js';
import { commandTask } from './command-task.js';
import { readInvocation } from './options.js';

const owner = ownerMarker();
const host = {
  env: { PATH: process.env.PATH },
  hold: new WorkHold(),
  guardian: createGuardian(owner),
  pipes: new PipePool(),
  nextMarker: markerSequence(owner),
  isShuttingDown: () => false,
};
const scope = new Scope();
afterEach(() => scope.close());
afterAll(() => host.guardian.stop());

const NO_FLUSH = ['--outputs', '[]'];

async function hostFolders() {
  const stateDir = await scope.tempDir('state');
  mkdirSync(outputDirOf(stateDir), { mode: 0o700 });
  return { stateDir, terms: { sessionsDir: join(stateDir, 'sessions'), maxOutputBytes: 1 << 20, hostReserveBytes: 0 } };
}

/** Runs a shell script as a job. `seen` has its progress reports. */
async function run(script: string, fields = {}, flags = NO_FLUSH) {
  const cwd = await scope.tempDir('command');
  const { task } = readInvocation(['--task', 't', ...flags, '--', 'sh', '-c', script], host.env);
  const seen = [];
  const job = {
    ...{ jobId: '1'.repeat(32), executionId: 'e', task: 't', attempt: 1, rawArgs: '{}', terms: {}, cwd },
    log: { info() {}, warn() {}, error() {} },
    signal: new AbortController().signal,
    progress: (report) => seen.push(report),
    ...fields,
  };
  try {
    return { cwd, seen, result: await commandTask(task, host).handler({}, job) };
  } catch (error) {
    return { cwd, seen, error };
  }
}

test('a program that is stopped does not succeed, even with exit code 0', async () => {
  const stop = new AbortController();
  const reason = new Error('cancelled');
  const script = 'trap "touch trapped; exit 0" TERM; echo ready >&2; while :; do sleep 0.05; done';
  const { cwd, error } = await run(script, { signal: stop.signal, progress: () => stop.abort(reason) });
  expect(existsSync(join(cwd, 'trapped'))).toBe(true);
  expect(error).toBe(reason);
});

test('a job of a gateway session is refused for good, and its program never starts', async () => {
  const { cwd, error } = await run('touch ran', { sessionId: 's' });
  expect(error).toMatchObject({ code: 'unsupported_op', final: true });
  expect(existsSync(join(cwd, 'ran'))).toBe(false);
});

test.each([0, 1])('standard error is redacted in the outcome and the progress, with exit code %i', async (code) => {
  const { result, error, seen } = await run(`echo 'GET https://store/a?sig=SECRET' >&2; exit ${code}`);
  const line = 'GET https://store/a?[redacted]';
  expect(code === 0 ? result : error.details).toMatchObject({ exitCode: code, stderr: `${line}\n` });
  expect(seen[0]).toEqual({ stage: 'sh', detail: line });
});

test('a program gets the umask and the directory of its submitter, unless the task has a directory', async () => {
  const own = realpathSync(await scope.tempDir('own'));
  const { cwd, result } = await run('umask; pwd -P', { umask: 0o027 });
  expect(result.stdout).toBe(`0027\n${realpathSync(cwd)}\n`);
  expect((await run('pwd -P', {}, [...NO_FLUSH, '--working-dir', own])).result.stdout).toBe(`${own}\n`);
});

test("another user's job cannot loosen the executor's umask", async () => {
  const own = Number.parseInt((await run('umask')).result.stdout, 8);
  const { result } = await run('umask', { umask: 0o004, isForeign: true });
  expect(Number.parseInt(result.stdout, 8)).toBe(own | 0o004);
});

test.each([
  ['fishy', 127],
  ['-S -Z x', 125],
])('a failure of env %s inside the program does not count as a failed start', async (words, exitCode) => {
  const { error } = await run(`/usr/bin/env ${words}`);
  expect(error.details).toMatchObject({ exitCode });
});

test('declared outputs are flushed before the job succeeds, so a missing one is noticed', async () => {
  const warnings = [];
  const log = { info() {}, warn: (text) => warnings.push(text) };
  await run('touch made', { log }, ['--outputs', '["made", "typo"]']);
  expect(warnings).toEqual([expect.stringMatching(/typo cannot be flushed \(ENOENT\)/)]);
});

test.each([[[]], [['--outputs', '["made"]']]])('a job fails if its files cannot be flushed (%j)', async (flags) => {
  const { spawn } = ChildProcess.prototype;
  const spy = vi.spyOn(ChildProcess.prototype, 'spawn').mockImplementation(function (options) {
    const args = options.args.map((arg) => (/\bexec sync\b/.test(arg) ? 'echo I/O error >&2; exit 1' : arg));
    return spawn.call(this, { ...options, args });
  });
  scope.defer('spy', () => spy.mockRestore());
  const { error } = await run('touch made', {}, flags);
  expect(error).toMatchObject({ code: 'flush_failed', message: expect.stringContaining('I/O error') });
});

test('a task is idempotent only if it says so', () => {
  const taskOf = (flags) => commandTask(readInvocation(['--task', 't', ...flags, '--', 'true'], host.env).task, host);
  expect([[], ['--idempotent', 'true']].map((flags) => taskOf(flags).idempotent)).toEqual([false, true]);
});

test("a job's arguments cannot replace the units that it holds", async () => {
  const { task } = readInvocation(['--task', 't', '--', 'echo', '{uses.gpu}'], host.env);
  const job = { jobId: '1'.repeat(32), task: 't', terms: {}, units: { gpu: ['0'] }, rawArgs: '{"uses.gpu":"1"}' };
  expect((await launchOf(task, {}, job)).argv).toEqual(['0']);
});

test('a program that has ended is no longer suspended and resumed with the host', async () => {
  let attended = 0;
  const attend = vi.spyOn(host.hold, 'attend').mockReturnValue(() => attended++);
  scope.defer('spy', () => attend.mockRestore());
  await run('true');
  expect([attend.mock.calls.length, attended]).toEqual([1, 1]);
});

test("a queued command has its submitter's variables and none of the host's, and needs its order", async () => {
  const { stateDir, terms } = await hostFolders();
  const job = { jobId: '2'.repeat(32), task: COMMAND_TASKS.plain, terms };
  expect((await run('true', job)).error).toMatchObject({ code: 'no_order', final: true });
  mkdirSync(ordersFolder(stateDir), { mode: 0o700 });
  const order = (kind, value) =>
    writeFileSync(orderFile(stateDir, job.jobId, kind), JSON.stringify(value), { mode: 0o600 });
  const argv = ['echo', '{not filled}'];
  order('command', { schema: 'reelhost.command/1', argv, cwd: stateDir, umask: 0o022 });
  const variables = { inherited: { OF_SHELL: 'a', NAMED: 'old' }, named: { NAMED: 'b' }, templates: {} };
  order('env', { schema: 'reelhost.environment/1', ...variables, hasStdin: false });
  const { task } = readInvocation(['--task', COMMAND_TASKS.plain], host.env);
  const launch = await launchOf(task, { OF_HOST: 'secret' }, { ...job, signal: new AbortController().signal });
  expect(launch).toMatchObject({ argv: argv.slice(1), cwd: stateDir, env: { OF_SHELL: 'a', NAMED: 'b' } });
  expect(launch.env).not.toHaveProperty('OF_HOST');
  expect(launch.outputs).toBeUndefined();
  order('command', { schema: 'reelhost.command/1', argv, cwd: stateDir, umask: 0o022, outputs: [] });
  expect((await launchOf(task, {}, job)).outputs).toEqual([]);
  // Neither of two inputs may be dropped in silence.
  order('env', { schema: 'reelhost.environment/1', ...variables, hasStdin: true });
  await expect(launchOf({ ...task, stdin: STDOUT }, {}, job)).rejects.toMatchObject({ code: 'invalid_args' });
});

test("a task's job needs its order if its id says that it has one, and the variables of the order win", async () => {
  const { stateDir, terms } = await hostFolders();
  const job = { jobId: '0de50de50de5'.padStart(32, '5'), task: 't', rawArgs: '{}', terms };
  const { task } = readInvocation(['--task', 't', '--', 'true'], host.env);
  const launch = () =>
    launchOf({ ...task, variables: { A: 'task', B: 'task' } }, { UNSET: 'secret', KEPT: 'host' }, job);
  await expect(launch()).rejects.toMatchObject({ code: 'no_order', final: true });
  mkdirSync(ordersFolder(stateDir), { mode: 0o700 });
  const variables = { inherited: {}, named: { A: 'job', UNSET: null }, templates: {}, hasStdin: false };
  const text = JSON.stringify({ schema: 'reelhost.environment/1', ...variables });
  writeFileSync(orderFile(stateDir, job.jobId, 'env'), text, { mode: 0o600 });
  const { env } = await launch();
  expect(env).toMatchObject({ A: 'job', B: 'task', KEPT: 'host' });
  expect(env).not.toHaveProperty('UNSET');
});

test("the executor's own warnings are redacted in the job's output", async () => {
  const { stateDir, terms } = await hostFolders();
  const job = { jobId: '3'.repeat(32), executionId: 'e', attempt: 1, terms, log: { warn() {} } };
  new Capture(0, job).job.log.warn('cannot open https://store/a?sig=SECRET');
  const pieces = [...readOutput(outputDirOf(stateDir), job.jobId)].filter(({ kind }) => kind === 'bytes');
  expect(pieces.map(({ bytes }) => String(bytes))).toEqual(['reelhost: cannot open https://store/a?[redacted]\n']);
});

const STDOUT = { kind: 'after', field: 'stdout', path: [] };
const dependencyWith = (result) => ({
  jobId: '1'.repeat(32),
  state: 'completed',
  outcome: async () => ({ state: 'completed', result, resultJson: JSON.stringify(result) }),
});

test('output beyond the limit of a result reaches a dependent job whole, or not at all', async () => {
  const { stateDir, terms } = await hostFolders();
  const { result } = await run('printf abcdef', { terms }, [...NO_FLUSH, '--max-stdout-bytes', '4']);
  expect(result).toMatchObject({ stdout: 'abcd', stdoutTruncated: true, stdoutBytes: 6 });
  const read = (from) => dependencyText(dependencyWith(from), STDOUT, { jobId: '4'.repeat(32), terms });
  expect(await read(result)).toBe('abcdef');
  await expect(read({ ...result, stdoutBytes: 7 })).rejects.toThrow('was not kept in full');
  rmSync(outputDirOf(stateDir), { recursive: true });
  await expect(read(result)).rejects.toThrow('is no longer kept');
  // Linux's MAX_ARG_STRLEN is 131,072 bytes with the NUL.
  expect(await read({ stdout: 'x'.repeat(131_071) })).toHaveLength(131_071);
  await expect(read({ stdout: 'x'.repeat(131_072) })).rejects.toThrow('has more than 131071 bytes');
});

test('standard input from dependencies is whole, and in a file without a name', async () => {
  const file = scope.use(await openStdin(Readable.from([Buffer.from('ab'), Buffer.from('c')])));
  expect([await file.readFile('utf8'), (await file.stat()).nlink]).toEqual(['abc', 0]);
});

test('a program that a signal killed fails, and its unfinished last line is logged and named', async () => {
  const lines = [];
  const log = { info: (line) => lines.push(line), warn() {} };
  const { error } = await run('printf last >&2; kill -KILL $$', { log });
  expect(error).toMatchObject({
    message: 'sh was killed by SIGKILL, perhaps because memory ran out: last',
    details: { signal: 'SIGKILL' },
  });
  expect(lines).toEqual(['last']);
});

test('output that arrives while a job is suspended does not restart its clock', async () => {
  const attend = vi.spyOn(host.hold, 'attend').mockImplementation((_, { progress }) => {
    progress({ stage: 'paused', held: true });
    return () => undefined;
  });
  scope.defer('spy', () => attend.mockRestore());
  expect((await run('echo late >&2')).seen).toEqual([{ stage: 'paused', held: true }]);
});

test('output is cut between characters, and output that is not text is marked and never becomes a value', async () => {
  const cut = await run('printf aé', {}, [...NO_FLUSH, '--max-stdout-bytes', '2']);
  expect(cut.result).toEqual({ exitCode: 0, stdout: 'a', stderr: '', stdoutTruncated: true, stdoutBytes: 3 });
  const { terms } = await hostFolders();
  const { result } = await run("printf '\\377'", { terms });
  expect(result).toMatchObject({ stdoutNotUtf8: true });
  await expect(dependencyText(dependencyWith(result), STDOUT, { terms })).rejects.toThrow('is not UTF-8');
});

test.each([
  ['was skipped', { skipped: true }],
  ['never ran', { started: false, outcome: async () => ({ state: 'cancelled', error: { type: 'cancelled' } }) }],
  ['is not trusted', { foreign: 'served' }],
])('the output of a dependency that %s cannot be used as a value', async (why, fields) => {
  const from = { ...dependencyWith({ stdout: '' }), ...fields };
  // The id of a job with a command order ends like this.
  const job = { jobId: '0de50de50de5'.padStart(32, '4'), terms: {} };
  await expect(dependencyText(from, STDOUT, job)).rejects.toThrow(why);
});
