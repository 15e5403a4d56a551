/** Detects whether a configuration file has changed since a host read it, without loading the parser. */

import { statSync } from 'node:fs';
import { readOwnedSettings } from '@reelhost/daemon/fs/settings-file';
import { type DropInFile, readDropIns } from './drop-in-files.js';

/** The file from which a configuration was read. */
export interface ConfigSource {
  readonly file: string;
  /** The digest of the text that the host read. Null if the file did not exist. */
  readonly digest: string | null;
  /** The files of `config.d` that the host read. Releases before 0.17.0 do not write it. */
  readonly dropIns?: readonly DropInSource[];
}

interface DropInSource {
  readonly digest: string;
  readonly file: string;
}

/** A file of `config.d` whose tasks and executors stay down. */
export interface FaultyFile {
  /** What is wrong, in a sentence that names the file. */
  readonly reason: string;
  readonly file: string;
}

/** The digest of a file's text. */
export function digestOf(text: string): string {
  return process.getBuiltinModule('node:crypto').createHash('sha256').update(text).digest('hex').slice(0, 16);
}

export function sourceOf(file: string, text: string | null, dropIns: readonly DropInFile[]): ConfigSource {
  return { file, digest: text === null ? null : digestOf(text), dropIns: dropIns.map(dropInSource) };
}

function dropInSource(dropIn: DropInFile): DropInSource {
  return { digest: digestOf('text' in dropIn ? dropIn.text : dropIn.problem), file: dropIn.file };
}

/** Returns a file of the configuration that has been edited, created or removed, if there is one. */
export function changedFile(source: ConfigSource): string | undefined {
  if (hasOtherText(source) ?? source.digest !== null) return source.file;
  return differingDropIns(source.dropIns, readDropIns(source.file).map(dropInSource))[0];
}

/** Like {@link changedFile}, but ignores a missing main file and whatever this user may not read. */
export function editedFile(source: ConfigSource): string | undefined {
  if (hasOtherText(source) === true) return source.file;
  const dropIns = readDropIns(source.file);
  const isUnread = (path: string): boolean => dropIns.some((each) => 'problem' in each && path.startsWith(each.file));
  return differingDropIns(source.dropIns, dropIns.map(dropInSource)).find((path) => !isUnread(path));
}

/** Returns the drop-ins that only one of two readings has, or whose texts differ. */
export function differingDropIns(before: readonly DropInSource[] = [], after: readonly DropInSource[] = []): string[] {
  const missingIn = (others: readonly DropInSource[], one: DropInSource): boolean =>
    !others.some(({ file, digest }) => file === one.file && digest === one.digest);
  const differing = [
    ...after.filter((one) => missingIn(before, one)),
    ...before.filter((one) => missingIn(after, one)),
  ];
  return differing.map(({ file }) => file);
}

/** Whether the file's text differs from what the host read. Undefined if it is missing, or is another user's. */
function hasOtherText({ file, digest }: ConfigSource): boolean | undefined {
  try {
    // Read only a regular file, because reading a pipe or a terminal would block.
    return statSync(file).isFile() && digestOf(readOwnedSettings(file)) !== digest;
  } catch {
    return undefined;
  }
}
