/** Stores the fingerprints of the inputs of an encode that is a step, so that `retry` can tell that one has changed. */
import { type BigIntStats, lstatSync, statSync } from 'node:fs';
import { readOwnedFile } from '../fs/owned-file.js';
import { writeWhole } from '../fs/whole-file.js';
import { jobFile, markOf } from './local-run.js';

type InputMark = readonly [path: string, mark: string];

/** Call this before ffmpeg reads the inputs, whose paths are absolute. @throws the error of the state directory */
export function noteInputMarks(stateDir: string, jobId: string, paths: readonly string[]): void {
  const marks = paths.flatMap((path): InputMark[] => {
    const file = statsOf(path)?.file;
    return file === undefined ? [] : [[path, markOf(file)]];
  });
  writeWhole(jobFile(stateDir, jobId, 'inputs'), JSON.stringify(marks));
}

/**
 * Returns an input that differs from what the encode has read, and was changed after `since` (UTC ms). The time alone
 * would take a `chmod` for a change, and the fingerprint alone a later step's work.
 */
export function findChangedInput(stateDir: string, jobId: string, since: number): string | undefined {
  return readInputMarks(stateDir, jobId).find(([path, mark]) => {
    const seen = statsOf(path);
    return seen !== undefined && markOf(seen.file) !== mark && seen.changedAt > since;
  })?.[0];
}

/** Empty for an encode of a release before 0.17.0. */
function readInputMarks(stateDir: string, jobId: string): readonly InputMark[] {
  try {
    return JSON.parse(readOwnedFile(jobFile(stateDir, jobId, 'inputs'))) as InputMark[];
  } catch {
    return [];
  }
}

/** Undefined unless the path leads to a regular file. `changedAt` also counts a rename, and a link that was replaced. */
function statsOf(path: string): { file: BigIntStats; changedAt: number } | undefined {
  try {
    const file = statSync(path, { bigint: true });
    return file.isFile() ? { file, changedAt: Math.max(Number(file.ctimeMs), lstatSync(path).ctimeMs) } : undefined;
  } catch {
    return undefined;
  }
}
