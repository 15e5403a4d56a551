import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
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
      task.record = { ...task.record, setbacks: [{ kind: 'input', runnerId }] };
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
