/**
 * Reads and writes the notes that record where each chunked encode keeps its chunks (see kept-chunks.ts). The notes are
 * in the state directory, so reading one never waits for a user's disk.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { answersSoon } from '../fs/disk-wait.js';
import { readOwnedFile } from '../fs/owned-file.js';
import { writeWhole } from '../fs/whole-file.js';
import type { LocalRunOrder } from './local-run.js';

export type Command = Pick<LocalRunOrder, 'argv' | 'cwd' | 'preset' | 'chunkSec' | 'gateway'>;

export interface Note {
  readonly schema: 'reelhost.kept-chunks/1';
  readonly folder: string;
  /** The {@link commandKey} of the job. */
  readonly command: string;
  /** Whether the job has failed, so that the next job with the same command may take over the folder. */
  readonly isFree: boolean;
  /** The id of the last job that was submitted to take over the folder. The folder lasts as long as that job too. */
  readonly successor?: string;
}

export const NOTES = 'chunks';
const FOLDER = /^\.reelhost-[0-9a-f]{32}-chunks$/;

/** The folder in which the job's folder of chunks was created, if it has one. */
export function chunkParentOf(stateDir: string, jobId: string): string | undefined {
  const note = readNote(stateDir, jobId);
  return note && dirname(note.folder);
}

/** Whether the job has a folder of chunks, on a disk that responds within the time limit of {@link answersSoon}. */
export async function hasReachableChunks(stateDir: string, jobId: string): Promise<boolean> {
  const parent = chunkParentOf(stateDir, jobId);
  return parent !== undefined && (await answersSoon(parent));
}

/** Returns a key that is equal for jobs with the same command, with or without `-y`. */
export function commandKey({ argv, cwd, preset, chunkSec, gateway }: Command): string {
  const facts = [argv.filter((word) => word !== '-y'), cwd, preset, chunkSec, gateway?.url, gateway?.org];
  return createHash('sha256').update(JSON.stringify(facts)).digest('hex');
}

export function notedJobs(stateDir: string): string[] {
  const names = existsSync(join(stateDir, NOTES)) ? readdirSync(join(stateDir, NOTES)) : [];
  return names.filter((name) => /^[0-9a-f]{32}$/.test(name));
}

export function writeNote(stateDir: string, jobId: string, note: Note): void {
  writeWhole(join(stateDir, NOTES, jobId), JSON.stringify(note));
}

export function readNote(stateDir: string, jobId: string): Note | undefined {
  try {
    const note = JSON.parse(readOwnedFile(join(stateDir, NOTES, jobId))) as Note;
    return FOLDER.test(basename(note.folder)) ? note : undefined;
  } catch {
    return undefined;
  }
}
