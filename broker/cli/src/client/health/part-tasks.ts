/**
 * Decides from a component's name whether it could serve a task. This is needed while the component is not connected,
 * because the broker does not know its tasks then.
 */
import type { UpPartStatus } from '../state-dir/status-file.js';

/** Tasks that only `run` and the bridges can use. */
export const INTERNAL = /^(?:reelhost|reelbolt|bencher)\./;
/** The components that serve only internal tasks. */
const BUILT_IN = /^(?:executor (?:ffmpeg|remotion|benchmark)|commands|offers|transfers)(?: |$)/;

export function mayServe({ name }: UpPartStatus, task: string): boolean {
  return INTERNAL.test(task) || !BUILT_IN.test(name);
}

/**
 * Lists the components that could serve a task. A `[[task]]` serves only itself, and an owner's executor may serve any
 * other task.
 */
export function possibleServers(parts: readonly UpPartStatus[], task: string): UpPartStatus[] {
  const own = parts.filter(({ executor }) => executor === `task:${task}`);
  if (own.length > 0) return own;
  return parts.filter((part) => part.executor !== undefined && !part.name.startsWith('task ') && mayServe(part, task));
}
