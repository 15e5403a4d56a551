/**
 * Manages pins, which give a session a cached source without a copy. A pin is a hard link to the cache entry's content.
 * It is in a folder beside the session, which is read-only inside a sandbox. The staged file in the session is a
 * relative symbolic link to the pin, because a hard link in the session itself would be writable.
 *
 * That symbolic link is the only record of the pin's use, so it survives a restart and can be renamed or removed like a
 * file. An executor without support for pins refuses all symbolic links, so the broker replaces the pins with copies
 * before such an executor gets a job of the session.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, lstatSync, readlinkSync, type Stats } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { flushTree } from '../fs/program-output.js';
import { type TreeBounds, type TreeEntry, walkTree } from '../fs/tree-walk.js';
import { pinFolderOf } from '../host/state-dir.js';

/** The depth limit for walking a session's directory. It is deeper than any path that an op can name. */
export const MAX_DEPTH = 512;
const PIN_NAME = /^[0-9a-f]{24}$/;

export interface Pin {
  readonly path: string;
  readonly stats: Stats;
}

export function newPinPath(root: string): string {
  return join(pinFolderOf(root), randomBytes(12).toString('hex'));
}

/**
 * Returns the target for the symbolic link from the session path `name` to a pin. The target is relative, so that it
 * does not reveal the owner's folders.
 */
export function pinLinkText(root: string, name: string, pinPath: string): string {
  return `${'../'.repeat(name.split('/').length)}${basename(pinFolderOf(root))}/${basename(pinPath)}`;
}

/**
 * Returns the pin to which the session path `name` links, or undefined. The caller must have normalised `name` and
 * checked its parent folders. A job's program can make links too, so only the exact link to a pin of this session
 * counts.
 */
export function pinAt(root: string, name: string, at: string | Buffer = join(root, name)): Pin | undefined {
  try {
    const text = readlinkSync(at);
    if (!PIN_NAME.test(basename(text)) || text !== pinLinkText(root, name, text)) return undefined;
    const path = join(pinFolderOf(root), basename(text));
    const stats = lstatSync(path);
    return stats.isFile() ? { path, stats } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Walks a session like `walkTree`, starting at the session path `below`. A link to a pin is reported with the `stats`
 * of the pinned file.
 */
export function walkSession(
  root: string,
  bounds: TreeBounds,
  visit: (entry: TreeEntry, pin: Pin | undefined) => Promise<void> | void,
  below = '.',
  walk = walkTree,
): ReturnType<typeof walkTree> {
  const hasPins = existsSync(pinFolderOf(root));
  return walk(join(root, below), bounds, (entry) => {
    const pin = hasPins && entry.stats.isSymbolicLink() ? pinAt(root, join(below, entry.path), entry.at) : undefined;
    return visit(pin === undefined ? entry : { ...entry, stats: pin.stats }, pin);
  });
}

/** Returns a map from each session path that links to a pin to the path of that pin. */
export async function listPins(root: string, maxFiles: number): Promise<Map<string, string>> {
  const pins = new Map<string, string>();
  if (!existsSync(pinFolderOf(root))) return pins;
  await walkSession(root, { entries: maxFiles, depth: MAX_DEPTH }, ({ path }, pin) => {
    if (pin !== undefined) pins.set(Buffer.from(path, 'latin1').toString(), pin.path);
  });
  return pins;
}

/**
 * Removes the pins to which no link in the session points, and any file that a killed executor left in the pins'
 * folder.
 */
export async function releaseUnusedPins(root: string, maxFiles: number): Promise<void> {
  const bounds = { entries: maxFiles, depth: MAX_DEPTH };
  const folder = pinFolderOf(root);
  if (!existsSync(folder)) return;
  const unused = new Set((await readdir(folder)).map((name) => join(folder, name)));
  const overflow = await walkSession(root, bounds, (_entry, pin) => void (pin && unused.delete(pin.path)));
  if (overflow !== undefined || unused.size === 0) return;
  // Flush the folders first, or a power cut could bring back a link without its pin.
  await flushTree(root, bounds, (stats) => stats.isDirectory());
  for (const path of unused) await rm(path, { force: true });
}
