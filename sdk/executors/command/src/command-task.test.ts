/** The handler of a command task, called directly with real programs. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { afterAll, afterEach, expect, test } from 'vitest';
import { commandTask } from './command-task.js';
import { readInvocation } from './options.js';
import { PipePool } from './output-pipes.js';

const owner = ownerMarker();
const host = {
  env: { PATH: process.env.PATH },
  hold: new WorkHold(),
  guardian: createGuardian(owner),
  pipes: new PipePool(),
  nextMarker: markerSequence(owner),
};
const scope = new Scope();
afterEach(() => scope.close());
afterAll(() => host.guardian.stop());

/** Runs a shell script as a job. `seen` has its progress reports. */
async function run(script: string, fields = {}, flags = ['--outputs', '[]']) {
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
