/** Detects whether a configuration file has changed since a host read it, without loading the parser. */

import { statSync } from 'node:fs';
import { readOwnedSettings } from '@reelhost/daemon/fs/settings-file';

/** The file from which a configuration was read. */
export interface ConfigSource {
  readonly file: string;
  /** The digest of the text that the host read. Null if the file did not exist. */
  readonly digest: string | null;
}

/** The digest of a file's text. */
export function digestOf(text: string): string {
  return process.getBuiltinModule('node:crypto').createHash('sha256').update(text).digest('hex').slice(0, 16);
}

/** Whether the file has been edited, created or removed. */
export function hasChanged(source: ConfigSource): boolean {
  return hasOtherText(source) ?? source.digest !== null;
}

/** Whether the file's text differs from what the host read. Undefined if it is missing, or is another user's. */
export function hasOtherText({ file, digest }: ConfigSource): boolean | undefined {
  try {
    // Read only a regular file, because reading a pipe or a terminal would block.
    return statSync(file).isFile() && digestOf(readOwnedSettings(file)) !== digest;
  } catch {
    return undefined;
  }
}
