/** Finds and reads the drop-ins, which are the `*.toml` files of `config.d`, without loading the parser. */
import { existsSync, lstatSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readFailureOf, readOwnedSettings } from '@reelhost/daemon/fs/settings-file';
import { ownershipFault } from '@reelhost/protocol';

/** A drop-in's text, or a sentence that names the file and says why it cannot be used. */
export type DropInFile = { readonly file: string } & ({ readonly text: string } | { readonly problem: string });

/** Other configurations in the same folder, such as `worker.toml`, must not start the same executors. */
export function dropInFolder(config: string): string | undefined {
  return basename(config) === 'config.toml' ? join(dirname(config), 'config.d') : undefined;
}

/** Reads a configuration's drop-ins, in the order of their names. A folder that cannot be listed is one problem. */
export function readDropIns(config: string): DropInFile[] {
  const folder = dropInFolder(config);
  if (folder === undefined) return [];
  try {
    // Skip hidden files as a shell's `*` does, because editors keep their locks under such names.
    const names = readdirSync(folder).filter((name) => name.endsWith('.toml') && !name.startsWith('.'));
    const folderFault = ownershipFault(folder, statSync(folder));
    return names.sort().map((name) => readDropIn(join(folder, name), folderFault));
  } catch (error) {
    const code = readFailureOf(error);
    // The folder's parent may be closed to this user, who then cannot tell whether the folder exists.
    if (code === 'ENOTDIR' || !existsSync(folder)) return [];
    return [{ file: folder, problem: `${folder} cannot be read (${code})` }];
  }
}

function readDropIn(file: string, folderFault: string | null): DropInFile {
  if (folderFault !== null) return { file, problem: `${file} is not read, because ${folderFault}` };
  try {
    // Read only a regular file, because reading a pipe would block.
    if (statSync(file).isFile()) return { file, text: readOwnedSettings(file) };
    return { file, problem: `${file} is not a regular file` };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'file_forbidden') return { file, problem: message };
    const why = code === 'ENOENT' ? 'is a link to a missing file' : `cannot be read (${readFailureOf(error)})`;
    return { file, problem: `${file} ${why}` };
  }
}

/** Whether a path does not exist at all. A broken link or an unreadable folder may hide a real configuration. */
export function isAbsent(config: string): boolean {
  try {
    return lstatSync(config, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

/** Whether the configuration consists of drop-ins alone. */
export function hasOnlyDropIns(config: string): boolean {
  return isAbsent(config) && readDropIns(config).length > 0;
}

/** Returns the words that follow a component's name in a message, if a drop-in defines that component. */
export function ofFile(definedIn: string | undefined): string {
  return definedIn === undefined ? '' : ` of ${definedIn}`;
}
