/**
 * Decides whether two paths name the same file. Inode numbers are not enough, because on a disk that ignores case, a
 * FUSE driver such as exfat-fuse gives each spelling of a name its own inode.
 */
import { readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';

/**
 * Whether two paths name the same file, after following links. Returns false if either is missing. Names that differ
 * only in case, such as `Clip.MP4` and `clip.mp4`, count as two files only if their folder lists both.
 */
export function isSameFile(one: string, other: string): boolean {
  const [a, b] = [one, other].map((path) => statSync(path, { bigint: true, throwIfNoEntry: false }));
  if (a === undefined || b === undefined || a.dev !== b.dev) return false;
  if (a.ino === b.ino) return true;
  const [first, second] = [realpathSync(one), realpathSync(other)];
  const [name, otherName] = [basename(first), basename(second)];
  if (foldedName(name) !== foldedName(otherName) || !isSameFile(dirname(first), dirname(second))) return false;
  if (name === otherName) return true;
  const listed = readdirSync(dirname(first));
  return !listed.includes(name) || !listed.includes(otherName);
}

function foldedName(name: string): string {
  return name.normalize('NFC').toUpperCase().toLowerCase().normalize('NFC');
}
