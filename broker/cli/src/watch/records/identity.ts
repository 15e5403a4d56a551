/**
 * Computes the hashes that identify a watch, a file's version and a job. They are stored, so changing how they are
 * computed would encode every file again.
 */
import { createHash } from 'node:crypto';
import type { WatchedFile } from '../scan/folder.js';
import type { Memo } from './memory.js';

/** Identifies a watch. `command` is a preset's name, or the user's arguments. */
export function commandKey(folder: string, out: string, command: string | readonly string[]): unknown {
  return [folder, out, command];
}

/** Identifies one version of a file. `isRemote` leaves out the inode number, which is unstable on a share or FAT. */
export function identityOf(command: unknown, { name, mark, inode }: WatchedFile, isRemote: boolean): string {
  return digest([command, name, mark, isRemote ? null : inode]);
}

export function jobIdOf(identity: string, attempt: number): string {
  return digest([identity, attempt]);
}

/** Returns the job ids of all attempts since the file last changed, because `reelhost retry` can requeue any of them. */
export function jobsOf(memo: Pick<Memo, 'identity' | 'attempt' | 'firstAttempt'>): string[] {
  const { identity, attempt, firstAttempt = 0 } = memo;
  return Array.from({ length: attempt - firstAttempt + 1 }, (_, at) => jobIdOf(identity, firstAttempt + at));
}

/** Returns 32 hex digits, which is the format of a job id. */
export function digest(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}
