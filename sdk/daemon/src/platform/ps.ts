/** Runs ps(1), for systems without /proc. */
import { spawnSync } from 'node:child_process';

/** Returns one row of words for each process in `pids`, by default for all processes. Empty if ps cannot run. */
export function ps(columns: readonly string[], pids?: readonly number[]): string[][] {
  return psLines(columns, pids).map((line) => line.trim().split(/\s+/));
}

/** Like {@link ps}, but returns each row as it was printed. */
export function psLines(
  columns: readonly string[],
  pids?: readonly number[],
  options: readonly string[] = [],
): string[] {
  if (pids?.length === 0) return [];
  const selection = pids === undefined ? ['-A'] : ['-p', pids.join(',')];
  const format = columns.flatMap((column) => ['-o', `${column}=`]);
  const { stdout } = spawnSync('/bin/ps', [...selection, ...options, ...format], {
    encoding: 'utf8',
    // Set the language and time zone, so that ps prints the same start time for every caller.
    env: { LC_ALL: 'C', TZ: 'UTC' },
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  return (stdout ?? '').split('\n').filter((line) => line !== '');
}
