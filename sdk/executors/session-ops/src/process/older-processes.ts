import type { ProcessFacts } from '@reelhost/daemon/platform';

/**
 * Returns a test for processes that started before an executor, and so cannot descend from it. On a desktop, that is
 * most of them. If the executor's start time is unknown, no process passes.
 */
export function startedBefore(
  executorStart: string | null | undefined,
  table: ReadonlyMap<number, ProcessFacts>,
): (pid: number) => boolean {
  return (pid) => Number(table.get(pid)?.start) < Number(executorStart);
}
