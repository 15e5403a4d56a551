/** Finds out where the recording of a job that did not succeed is kept. */
import { setTimeout as wait } from 'node:timers/promises';
import { recordingNotice } from '@reelhost/daemon/encodes/recordings';
import { isWorkFolderInUse, sweepWorkFolders } from '@reelhost/daemon/encodes/work-folders';
import { keptFolderIn } from '@reelhost/daemon/fs/kept-folder';
import { SAVE_MS } from '@reelhost/protocol/internal';
import { printNotice } from '../terminal/terminal.js';

const POLL_MS = 50;
const NOTICE_AFTER_MS = 500;
/** Allows for ffmpeg's time to finish, and for the kill and the flush that follow. */
const KEPT_WITHIN_MS = 2 * SAVE_MS;

/**
 * Waits until the executor has left the job's work folder, because a cancelled job ends before its program does.
 * @returns the sentence for the user, or undefined if the job has written nothing
 */
export async function awaitKeptRecording(stateDir: string, jobId: string): Promise<string | undefined> {
  const deadline = performance.now() + KEPT_WITHIN_MS;
  // Explain a wait, because a user who presses Ctrl-C again would never learn of the hidden folder.
  const notice = `waiting for ffmpeg to stop; what it has recorded will be in ${keptFolderIn('.')}/ beside the output`;
  const timer = setTimeout(printNotice, NOTICE_AFTER_MS, notice);
  while (isWorkFolderInUse(stateDir, jobId) && performance.now() < deadline) await wait(POLL_MS);
  clearTimeout(timer);
  // If the executor has crashed, the sweep keeps the recording.
  await sweepWorkFolders(stateDir);
  return recordingNotice(stateDir, jobId);
}
