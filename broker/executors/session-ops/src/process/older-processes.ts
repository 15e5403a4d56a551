import type { ProcessFacts } from '@reelhost/daemon/platform/processes';

/**
 * Returns a function that tells whether a process started before an executor, and so cannot descend from it. That rules
 * out most processes on a desktop. The function returns false if the executor's start time is unknown.
 */
export function startedBefore(
  executorStart: string | null | undefined,
  table: ReadonlyMap<number, ProcessFacts>,
): (pid: number) => boolean {
  return (pid) => Number(table.get(pid)?.start) < Number(executorStart);
}
