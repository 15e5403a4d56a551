/** Tells whether the disk of the output folder is to blame for a job that has failed. */
import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { nearestFolder } from '@reelhost/daemon/fs/private-folder';
import { probeWrite } from '@reelhost/daemon/fs/write-probe';
import type { JobOutcome } from '@reelhost/sdk';
import { fieldsOf } from '../../core/json-fields.js';

const FAULTS = { ENOSPC: 'is full', EDQUOT: 'is over its quota', EROFS: 'is read-only', EIO: 'fails' } as const;

/**
 * Whether the encode of the file `name` has filled the disk of `out`. The full disk may instead be that of the state
 * directory, or one that is mounted or linked below `out`.
 */
export async function hasFilledDisk(outcome: JobOutcome, out: string, name: string): Promise<boolean> {
  if (outcome.state !== 'discarded' || outcome.error.type !== 'disk_full') return false;
  if (fieldsOf(outcome.error.details)['reason'] === 'state_dir') return false;
  return isOnOutDisk(out, name);
}

/** Returns a message if a test write shows that the disk of `out` is full, read-only or failing. */
export async function findWriteFault(out: string): Promise<string | undefined> {
  const code = await probeWrite(out).catch(() => undefined);
  return code && `the disk of ${out} ${FAULTS[code]}`;
}

/** Whether the results of the file `name` go to the disk of `out`, and not to one that is mounted or linked below. */
export async function isOnOutDisk(out: string, name: string): Promise<boolean> {
  const folders = [out, nearestFolder(join(out, dirname(name)))];
  const [top, inner] = await Promise.all(folders.map((folder) => stat(folder).catch(() => undefined)));
  return top !== undefined && top.dev === inner?.dev;
}
