/** Each check can fail: an executor that makes one mistake is found by the check for it, and a correct one by none. */
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EXECUTOR_CASES, ExecutorSubject, runCase } from './index.js';

const EXECUTOR = fileURLToPath(new URL('../tests/executor.mjs', import.meta.url));

/** Mistakes, and the check that finds each. */
const MISTAKES: readonly (readonly [string, string])[] = [
  ['no version', 'hello'],
  ['wrong mode', 'hello'],
  ['no slots', 'hello'],
  ['long request id', 'hello'],
  ['number as request id', 'hello'],
  ['NUL in a request id', 'hello'],
  ['a key twice', 'hello'],
  ['version 1.0', 'hello'],
  ['hello twice', 'hello'],
  ['pid as text', 'hello'],
  ['no silence at all', 'hello'],
  ['leaves child processes', 'held-resources'],
  ['lists nothing', 'cancelled-holder'],
  ['one request id', 'request-ids'],
  ['changes values', 'values'],
  ['length in characters', 'values'],
  ['drops an empty result', 'values'],
  ['JSON in a text', 'run'],
  ['leaves a quiet broker', 'quiet'],
  ['keeps half a message', 'half-message'],
  ['begins a cancelled order', 'cancelled-while-waiting'],
  ['never started', 'reports-once'],
  ['started with the result', 'reports-once'],
  ['reports twice', 'reports-once'],
  ['long errors', 'long-error'],
  ['large results', 'large-result'],
  ['starts unknown tasks', 'unknown-task'],
  ['silent about unknown tasks', 'unknown-task'],
  ['reports unknown cancels', 'unknown-cancel'],
  ['ignores its capacity', 'capacity'],
  ['shares its arguments', 'side-by-side'],
  ['cancels everything', 'side-by-side'],
  ['success after a cancel', 'side-by-side'],
  ['progress after a cancel', 'side-by-side'],
  ['no pong', 'ping'],
  ['blocks its thread', 'ping'],
  ['stops at unknown fields', 'unknown-fields'],
  ['one read is one message', 'cut-frames'],
  ['accepts bad frames', 'bad-frame-too-long'],
  ['accepts bad frames', 'bad-frame-empty'],
  ['accepts bad frames', 'bad-frame-no-json'],
  ['ends at a bad frame', 'bad-frame-no-utf8'],
  ['ends with its connection', 'reconnect'],
  ['never connects again', 'reconnect'],
  ['no pause', 'reconnect-pause'],
  ['goes on after a cut', 'plain-cut'],
  ['ignores SIGTERM', 'sigterm'],
  ['progress without the extension', 'plain-messages'],
  ['wrong ids', 'run'],
  ['no message', 'fail'],
  ['ignores cancel', 'cancel'],
  ['cancel succeeds', 'cancel'],
  ['runs a repeated order', 'repeated-order'],
  ['refuses while a report waits', 'order-before-accepted'],
  ['refuses while a report waits', 'order-beside-report'],
  ['new runtime id', 'runtime-id'],
  ['number as instance id', 'hello'],
  ['one instance id for all', 'instance-id'],
  ['pid as instance id', 'instance-id'],
  ['instance id per connection', 'instance-id'],
  ['namespace without boot id', 'pid-namespace'],
  ['keeps unwanted jobs', 'many-unwanted-jobs'],
  ['reports what nobody wants', 'unwanted-job'],
  ['only knows cancel', 'timeout'],
  ['keeps waiting orders', 'waiting-orders'],
  ['small frames', 'large-values'],
  ['sends half a surrogate pair', 'odd-result'],
  ['sends NaN', 'odd-result'],
  ['drops units', 'units'],
  ['sorts dependencies', 'dependencies'],
  ['takes a missing result for null', 'large-dependency'],
  ['floods with progress', 'progress'],
  ['wrong percent', 'progress'],
  ['progress after the report', 'progress'],
  ['leaves child processes', 'child-process'],
  ['ends only the program itself', 'child-process'],
  ['ignores SIGTERM', 'stop-without-broker'],
  ['drops its results at SIGTERM', 'stop-with-result'],
  ['ignores its parent', 'parent-ends'],
  ['forgets a busy report', 'busy-broker'],
  ['lists nothing', 'kept-report'],
  ['keeps accepted reports', 'kept-report'],
  ['lists nothing', 'resumed-job'],
  ['resumes twice', 'resumed-job'],
  ['resumes without ids', 'resumed-job'],
  ['repeats refused reports', 'refused-report'],
  ['repeats unreadable reports', 'unreadable-report'],
  ['drops everything at SIGTERM', 'stop'],
  ['fails its jobs at SIGTERM', 'stop'],
  // That reply is the check's last step.
  ['ends at a reply', 'unknown-task'],
  ['wrong exit code', 'stop'],
];

async function testWith(mistake: string, ids: readonly string[]): Promise<string[]> {
  const patience = { messageMs: 1_500, stopMs: 1_500 };
  const subject = await ExecutorSubject.start([process.execPath, EXECUTOR, mistake], patience).catch((error) => error);
  // Some mistakes are seen in the handshake already.
  if (subject instanceof Error) return [...ids];
  const failed: string[] = [];
  try {
    for (const one of EXECUTOR_CASES.filter(({ id }) => ids.includes(id))) {
      const { outcome, problem } = await runCase(one, subject);
      if (outcome !== 'passed') failed.push(mistake === '' ? `${one.id}: ${problem}` : one.id);
    }
  } finally {
    await subject.close();
  }
  return failed;
}

describe('a check', () => {
  it.concurrent.each(MISTAKES)('an executor with the mistake "%s" fails %s', async (mistake, id) => {
    expect(await testWith(mistake, [id])).toEqual([id]);
  });

  it('reports an executor that has ended before the check waits for its next connection', async () => {
    const subject = await ExecutorSubject.start([process.execPath, EXECUTOR, 'ends at a bad frame']);
    onTestFinished(() => subject.close());
    (await subject.fresh()).socket.write(Buffer.alloc(4));
    await subject.ends();
    await expect(subject.next('v1')).rejects.toThrow('your command ended with code 1');
  });

  it('can fail, whichever it is', () => {
    expect(EXECUTOR_CASES.map(({ id }) => id).filter((id) => !MISTAKES.some(([, found]) => found === id))).toEqual([
      // It never fails: a changed number is a remark.
      'exact-numbers',
    ]);
  });

  it('fails for no correct executor', async () => {
    const ids = EXECUTOR_CASES.map(({ id }) => id);
    expect(await testWith('', ids)).toEqual([]);
  });
});
