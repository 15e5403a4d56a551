/** Runs in the guard process, which cleans up once the executor has ended, however that happened. */
import { closeSync, constants, openSync, readlinkSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { kill, TERMINATE_PREFIX } from './marker.js';
import { type ProcessTree, sweepTree } from './process-tree.js';

/** How long a `docker` client gets to pass SIGTERM on to its container. */
const PASS_ON_MS = 500;

/** The guard's read ends of the output FIFOs of each `docker` client, by process group. */
const readersByGroup = new Map<number, number[]>();

/**
 * Opens the output FIFOs of a `docker` client for reading when its process group is registered with the guard, and
 * closes them when it is released. Without these readers, the client would die of SIGPIPE after the executor's death,
 * before it has passed SIGTERM on.
 *
 * Only the guard holds these extra read ends, so the client's writes fail instead of blocking if the guard is killed
 * too. That matters because Docker cannot stop a container whose client is stuck in a write.
 */
export function onGroupChange(leader: number, marker: string | undefined): void {
  for (const reader of readersByGroup.get(leader) ?? []) closeSync(reader);
  readersByGroup.delete(leader);
  if (marker?.startsWith(TERMINATE_PREFIX))
    readersByGroup.set(
      leader,
      [1, 2].flatMap((descriptor) => openReader(`/proc/${leader}/fd/${descriptor}`) ?? []),
    );
}

/**
 * Opens a process's output stream for reading. Returns undefined if the process has ended, or if the stream is not one
 * of the executor's FIFOs, which are unlinked.
 */
function openReader(stream: string): number | undefined {
  try {
    if (!readlinkSync(stream).endsWith(' (deleted)')) return undefined;
    return openSync(stream, constants.O_RDONLY | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
}

/** Kills every process tree that is still registered with the guard, and every process with the executor's marker. */
export async function sweep(
  markersByGroup: ReadonlyMap<number, string>,
  owner: string,
  trusted?: string,
): Promise<void> {
  const trees: ProcessTree[] = [...markersByGroup].map(([leader, marker]) => ({ leader, marker }));
  // Search by the executor's marker prefix too, to find a child that started just as the executor died, and so was
  // never registered. Validate the prefix first, because a malformed marker could match every executor's children.
  if (/^\d+:\w+:\d*:[0-9a-f]{16}:$/.test(owner)) trees.push({ marker: owner });
  const asked = trees.filter(({ marker }) => marker.startsWith(TERMINATE_PREFIX));
  // Send SIGCONT too, because a `docker` client may be suspended.
  for (const { leader = 0 } of asked) for (const signal of ['SIGTERM', 'SIGCONT'] as const) kill(-leader, signal);
  const end = async (tree: ProcessTree): Promise<void> => {
    if (asked.includes(tree)) await wait(PASS_ON_MS);
    await sweepTree({ ...tree, marker: tree.marker.replace(TERMINATE_PREFIX, ''), isTrusted: trusted === 'true' });
  };
  await Promise.all(trees.map(end));
}
