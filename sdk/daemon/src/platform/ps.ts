/** Runs ps(1), for systems without /proc. */
import { spawnSync } from 'node:child_process';

/** One row of words for each process; of all processes without `pids`. Empty if ps cannot run. */
export function ps(columns: readonly string[], pids?: readonly number[]): string[][] {
  if (pids?.length === 0) return [];
  const selection = pids === undefined ? ['-A'] : ['-p', pids.join(',')];
  const { stdout } = spawnSync('/bin/ps', [...selection, ...columns.flatMap((column) => ['-o', `${column}=`])], {
    encoding: 'utf8',
    // Start times are printed in the caller's time zone and language.
    env: { LC_ALL: 'C', TZ: 'UTC' },
  });
  const lines = (stdout ?? '').split('\n').filter((line) => line !== '');
  return lines.map((line) => line.trim().split(/\s+/));
}
