/** Finds the entries of the process table that belong to one program. */
import type { ProcessFacts } from './processes.js';

/**
 * Returns the pids of a program's processes: the process group of `tree.leader`, those in `marked`, those in
 * `tree.seen`, and all their descendants.
 * @param tree `tree.seen` maps the pids that the previous call found to their start times. This call updates it.
 * @param isApart returns true for a child that is not part of the tree
 */
export function walkProcessTree(
  tree: { readonly leader: number | undefined; readonly seen: Map<number, string> },
  table: ReadonlyMap<number, ProcessFacts>,
  marked: readonly number[],
  isApart: (pid: number) => boolean = () => false,
): number[] {
  const { leader, seen } = tree;
  const members = new Set(marked);
  const children = new Map<number, number[]>();
  for (const [pid, { parent, group, start }] of table) {
    if (group === leader || pid === leader || seen.get(pid) === start) members.add(pid);
    const siblings = children.get(parent);
    if (siblings === undefined) children.set(parent, [pid]);
    else siblings.push(pid);
  }
  // The loop also visits the children that it adds to `members`.
  for (const pid of members)
    for (const child of children.get(pid) ?? []) if (!members.has(child) && !isApart(child)) members.add(child);
  members.delete(process.pid);
  seen.clear();
  for (const pid of members) {
    const start = table.get(pid)?.start;
    if (start !== undefined) seen.set(pid, start);
  }
  return [...members];
}
