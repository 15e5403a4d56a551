/** Runs in the guard process once the executor has ended, however that happened. */
import { setTimeout as wait } from 'node:timers/promises';
import { kill, TERMINATE_PREFIX } from './marker.js';
import { type ProcessTree, sweepTree } from './process-tree.js';

/** The time that a container's client has to pass SIGTERM on. */
const PASS_ON_MS = 500;

/** Kills every tree that is still listed, and everything with the executor's marker. */
export async function sweep(
  markersByGroup: ReadonlyMap<number, string>,
  owner: string,
  trusted?: string,
): Promise<void> {
  const trees: ProcessTree[] = [...markersByGroup].map(([leader, marker]) => ({ leader, marker }));
  // A child that was started in the moment of death was never announced: the owner's marker finds it. A malformed
  // marker could match everybody's.
  if (/^\d+:\w+:\d*:[0-9a-f]{16}:$/.test(owner)) trees.push({ marker: owner });
  const asked = trees.filter(({ marker }) => marker.startsWith(TERMINATE_PREFIX));
  // A client may be suspended.
  for (const { leader = 0 } of asked) for (const signal of ['SIGTERM', 'SIGCONT'] as const) kill(-leader, signal);
  const end = async (tree: ProcessTree): Promise<void> => {
    if (asked.includes(tree)) await wait(PASS_ON_MS);
    await sweepTree({ ...tree, marker: tree.marker.replace(TERMINATE_PREFIX, ''), isTrusted: trusted === 'true' });
  };
  await Promise.all(trees.map(end));
}
