import type { ProcessFacts } from '@reelhost/daemon/platform';

/**
 * Tells which processes started before an executor, and so cannot descend from it. On a desktop, that is most of them.
 * Without a known start time, none did.
 */
export function startedBefore(
  executorStart: string | null | undefined,
  table: ReadonlyMap<number, ProcessFacts>,
): (pid: number) => boolean {
  return (pid) => Number(table.get(pid)?.start) < Number(executorStart);
}
