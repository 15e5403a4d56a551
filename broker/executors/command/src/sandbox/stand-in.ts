/**
 * Prepares what a program has written to the staging folder for the move into the output folder. Call it only when the
 * sandbox's processes are gone, so that no folder can turn into a link meanwhile.
 */
import { chmod, rmdir, unlink } from 'node:fs/promises';
import { MAX_DEPTH } from '@reelhost/daemon/cache/pins';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { removeTree, type TreeEntry, walkTree } from '@reelhost/daemon/fs/folder-tree';
import { TaskError } from '@reelhost/sdk';
import { sortOutputs } from '../files/output-rule.js';

const SET_ID_BITS = 0o6000;

export interface Pruned {
  readonly hasOutputs: boolean;
  /** The names of what the program has written besides its outputs. */
  readonly ignored: readonly string[];
}

/**
 * Removes everything but the outputs from the staging folder `standIn`.
 * @param scaffold the mount points, links and their folders that were created there for the sandbox, as relative paths
 * @throws TaskError `invalid_output`, `output_too_large`
 */
export async function prune(standIn: string, out: string, scaffold: ReadonlySet<string>): Promise<Pruned> {
  const pathOf = ({ path }: TreeEntry): Buffer =>
    Buffer.concat([Buffer.from(`${standIn}/`), Buffer.from(path, 'latin1')]);
  const made: TreeEntry[] = [];
  const broken = await walkTree(standIn, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, (entry) => {
    if (scaffold.has(Buffer.from(entry.path, 'latin1').toString())) made.push(entry);
  });
  if (broken !== undefined) throw new TaskError('invalid_output', `the outputs are over ${MAX_DEPTH} folders deep`);
  // Remove the entries that were made only to hold mounts and links, inner ones first. A folder stays if the program
  // has written into it. The index of a database's log is not empty, but holds no data of its own.
  for (const entry of made.reverse()) {
    if (entry.stats.isDirectory()) await rmdir(pathOf(entry)).catch(throwIfDiskError);
    else if (entry.stats.isSymbolicLink() || entry.stats.size === 0 || entry.path.endsWith('-shm'))
      await unlink(pathOf(entry));
  }
  const { outputs, others } = await sortOutputs(standIn, out);
  for (const entry of others) await removeTree(pathOf(entry));
  // Clear the setuid and setgid bits, because another user who ran such a file would get the owner's rights.
  for (const entry of outputs)
    if (entry.stats.isFile() && (entry.stats.mode & SET_ID_BITS) !== 0)
      await chmod(pathOf(entry), entry.stats.mode & 0o777);
  return { hasOutputs: outputs.length > 0, ignored: others.map(({ name }) => name) };
}
