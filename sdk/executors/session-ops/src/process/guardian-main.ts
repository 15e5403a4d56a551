/** Runs in the guard process once the executor has ended, however that happened. */
import { type ProcessTree, sweepTree } from './process-tree.js';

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
  await Promise.all(trees.map((tree) => sweepTree({ ...tree, isTrusted: trusted === 'true' })));
}
