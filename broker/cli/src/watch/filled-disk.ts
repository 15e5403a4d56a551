/** Tells whether removing the spare copies of an output folder can help an encode that has failed. */
import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { nearestFolder } from '@reelhost/daemon/fs/private-folder';
import type { JobOutcome } from '@reelhost/sdk';
import { fieldsOf } from '../core/json-fields.js';

/**
 * Whether the encode of the file `name` has filled the disk of `out`. The full disk may instead be that of the state
 * directory, or one that is mounted or linked below `out`.
 */
export async function hasFilledDisk(outcome: JobOutcome, out: string, name: string): Promise<boolean> {
  if (outcome.state !== 'discarded' || outcome.error.type !== 'disk_full') return false;
  if (fieldsOf(outcome.error.details)['reason'] === 'state_dir') return false;
  const folders = [out, nearestFolder(join(out, dirname(name)))];
  const [top, inner] = await Promise.all(folders.map((folder) => stat(folder).catch(() => undefined)));
  return top !== undefined && top.dev === inner?.dev;
}
