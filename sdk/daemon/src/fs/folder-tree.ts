/** Walks and removes folders whose content a hostile program made. tree-walk.ts explains why no link leads outside. */
import { randomUUID } from 'node:crypto';
import { lstat, readdir, rename, rmdir, unlink } from 'node:fs/promises';
import { type Folder, forEachName, isGone, openFolder } from './tree-walk.js';

export { type TreeBounds, type TreeEntry, walkTree } from './tree-walk.js';

/** How often a removal is tried, because a running program may add files to the folder meanwhile. */
const PASSES = 3;

/**
 * Removes everything in a folder; the folder itself stays. Each folder further down is first moved up to the first
 * level, so depth does not matter. Never leaves the folder, never follows a link.
 * @throws the first error of the file system, after everything else was removed
 */
export async function emptyFolder(path: string | Buffer): Promise<void> {
  const root = await openFolder(path);
  try {
    let failure: unknown;
    for (let pass = 0; pass < PASSES; pass += 1) {
      failure = undefined;
      const attempt = (work: (name: Buffer) => Promise<void>) => (name: Buffer) =>
        work(name).catch((error: unknown) => {
          if (!isGone(error)) failure ??= error;
        });
      let folders: Buffer[] = [];
      const emptied: Buffer[] = [];
      const first = attempt(async (name) => {
        const isFolder = await unlinkUnlessFolder(root.entry(name));
        if (isFolder) folders.push(name);
      });
      await forEachName(await readdir(root.path, 'buffer'), first);
      while (folders.length > 0) {
        const below: Buffer[] = [];
        const empty = attempt(async (name) => {
          const folder = await openFolder(root.entry(name));
          const take = attempt(async (inner) => {
            const isFolder = await unlinkUnlessFolder(folder.entry(inner));
            if (isFolder) below.push(await moveUp(folder.entry(inner), root));
          });
          try {
            await forEachName(await readdir(folder.path, 'buffer'), take);
          } finally {
            await folder.close();
          }
          emptied.push(name);
        });
        await forEachName(folders, empty);
        folders = below;
      }
      await forEachName(
        emptied,
        attempt((name) => rmdir(root.entry(name))),
      );
      if (failure === undefined) return;
    }
    throw failure;
  } finally {
    await root.close();
  }
}

/** Removes a folder with all that is in it, or a file, or a link. A missing one is no error. */
export async function removeTree(path: string | Buffer): Promise<void> {
  try {
    const isFolder = await unlinkUnlessFolder(path);
    if (!isFolder) return;
    await emptyFolder(path);
    await rmdir(path);
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}

/** Removes a file or a link. @returns true if it is a folder, which stays */
async function unlinkUnlessFolder(path: string | Buffer): Promise<boolean> {
  try {
    await unlink(path);
    return false;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Linux answers EISDIR for a folder, macOS EPERM.
    if (code === 'EISDIR' || (code === 'EPERM' && (await lstat(path)).isDirectory())) return true;
    throw error;
  }
}

async function moveUp(path: Buffer, root: Folder): Promise<Buffer> {
  const name = Buffer.from(`.removed-${randomUUID()}`);
  // Open the folder only to give its owner all permissions, because moving a folder requires write access to it.
  await (await openFolder(path)).close();
  await rename(path, root.entry(name));
  return name;
}
