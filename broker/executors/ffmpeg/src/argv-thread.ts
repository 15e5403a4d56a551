/** Runs the validator on the thread that argv-judge.ts starts, and answers one request at a time. */
import { parentPort, workerData } from 'node:worker_threads';
import { ownThreadId } from '@reelhost/daemon/platform/disk-sleep';
import type { ArgvAnswer, ArgvOrder } from './argv-judge.js';
import { checkArgv } from './core/argv/check.js';
import { localFiles } from './local/local-files.js';
import { sessionFiles } from './session-files.js';

Atomics.store(workerData as Int32Array, 0, ownThreadId());

parentPort?.on('message', ({ tool, argv, session, version, local, pins }: ArgvOrder) => {
  let diskError: Error | undefined;
  const onDiskError = (error: Error): void => {
    diskError = error;
  };
  const files = typeof session === 'string' ? sessionFiles(session, pins) : localFiles(session, onDiskError);
  const pinned = pins && [...pins.keys()];
  const verdict = checkArgv({
    tool,
    argv,
    files,
    version,
    pinned,
    local: typeof session === 'string' ? undefined : local,
  });
  // Throw a disk error only if the argv was refused. The validator also checks other files in the folders of some
  // outputs, and an unreadable one among those must not fail the command.
  if (verdict.verdict === 'deny' && diskError !== undefined) throw diskError;
  let answer: ArgvAnswer = verdict;
  if (verdict.verdict === 'allow') {
    const { rebuild: _, ...facts } = verdict;
    answer = facts;
  }
  parentPort?.postMessage(answer);
});
