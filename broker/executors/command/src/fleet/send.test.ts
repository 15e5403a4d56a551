import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { OpFailed } from '@reelhost/engine';
import { TASK_JOB } from '@reelhost/engine/internal';
import { expect, it, onTestFinished } from 'vitest';
import { Sender } from './send.js';

it('a retry knows where its job has failed, also after a restart of the sender', async () => {
  const stateDir = mkdtempSync(`${tmpdir()}/send-`);
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  /** Makes an attempt in a new process. @returns the runners that the attempt was told to avoid */
  const failOn = async (runnerId, jobId = 'job') => {
    let avoided: unknown;
    const media = async (_work, { [TASK_JOB]: task }) => {
      avoided = task.record.failedOn;
      task.record = { ...task.record, failures: [{ kind: 'input', runnerId }] };
      throw new OpFailed('task.t', 'exit_1', 'no module');
    };
    const job = { jobId, task: 't', terms: { sessionsDir: `${stateDir}/s` } };
    await expect(new Sender().send({ op: 'task.t', engine: () => ({ media }) }, job)).rejects.toThrow('no module');
    return avoided;
  };
  expect(await failOn('a')).toEqual([]);
  expect(await failOn('b')).toEqual(['a']);
  const folder = `${stateDir}/failed-runners`;
  appendFileSync(`${folder}/${readdirSync(folder)[0]}`, '\n["torn');
  expect(await failOn('a')).toEqual(['a', 'b']);
  expect(await failOn('a')).toEqual(['b', 'a']);
  expect(await failOn('a', 'other')).toEqual([]);
});

it('keeps the record of a failed job, but not its inputs', async () => {
  const sender = new Sender();
  const records = new Set();
  const media = async (_work, { [TASK_JOB]: task }) => {
    records.add(task);
    await task.takeTurn();
    throw new OpFailed('task.t', 'exit_1', 'no module');
  };
  const fail = async () => {
    const remote = { op: 'task.t', engine: () => ({ media }) };
    const job = { jobId: 'job', task: 't', terms: {}, signal: new AbortController().signal };
    expect(await sender.send(remote, job).catch(String)).toContain('no module');
    return new WeakRef(remote);
  };
  const attempts = [await fail(), await fail()];
  await nextTurn();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect(attempts.map((attempt) => attempt.deref())).toEqual([undefined, undefined]);
  expect(records.size).toBe(1);
});
