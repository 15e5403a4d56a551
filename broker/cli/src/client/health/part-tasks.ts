/** Which parts of a host could serve a task, when they are not connected to say so. */
import type { UpPartStatus } from '../state-dir/status-file.js';

/** Tasks that only `run` and the bridges can use. */
export const INTERNAL = /^(?:reelhost|reelbolt|bencher)\./;
/** The parts that serve only those. */
const BUILT_IN = /^(?:executor (?:ffmpeg|remotion|benchmark)|commands|offers|transfers)(?: |$)/;

export function mayServe({ name }: UpPartStatus, task: string): boolean {
  return INTERNAL.test(task) || !BUILT_IN.test(name);
}

/** A `[[task]]` serves only itself. An executor of your own may serve any other task. */
export function possibleServers(parts: readonly UpPartStatus[], task: string): UpPartStatus[] {
  const own = parts.filter(({ executor }) => executor === `task:${task}`);
  if (own.length > 0) return own;
  return parts.filter((part) => part.executor !== undefined && !part.name.startsWith('task ') && mayServe(part, task));
}
