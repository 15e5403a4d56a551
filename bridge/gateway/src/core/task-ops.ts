/** Maps offered tasks to their ops, `task.NAME`. See docs/reference/remote-protocol.md, Offered tasks. */
import type { Requirements } from '@reelhost/reelbolt-protocol/requirements';

export const TASK_OP_PREFIX = 'task.';

export function isTaskOp(op: string): boolean {
  return op.startsWith(TASK_OP_PREFIX);
}

/** The op of the task that the jobs of this lane run, if they run one. */
export function taskOpOf(lane: { readonly needs?: { readonly requires: Requirements } }): string | undefined {
  return lane.needs?.requires.ops?.find(isTaskOp);
}

/** The name of the task that the jobs of this lane run, or null. */
export function taskOf(lane: Parameters<typeof taskOpOf>[0]): string | null {
  return taskOpOf(lane)?.slice(TASK_OP_PREFIX.length) ?? null;
}
