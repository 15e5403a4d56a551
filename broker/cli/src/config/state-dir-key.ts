/**
 * Reads `state_dir` alone, for every command. Checking the whole configuration would be slow, would fail for an
 * unrelated mistake, and would look at each granted folder, which may lie on a hung share.
 */
import { statSync } from 'node:fs';
import { readOwnedSettings, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { parse } from 'smol-toml';
import { asMeant } from './typed-text.js';

export interface StateDirKey {
  /** The key's value as the user has written it. */
  readonly value?: string;
  /** The file has the key, but its value is not a path, or another user could have written it. */
  readonly isUnusable?: true;
}

const KEY_LINE = /^[^\w#\n]*state_dir\b.*/m;
const TABLE_LINE = /^[ \t]*\[/m;

/** A process keeps its first answer, so that an edit cannot move a running watch's records to another directory. */
const keys = new Map<string, StateDirKey>();

/** Returns the `state_dir` of a configuration file. A file that this user cannot read has none. */
export function stateDirKey(config: string): StateDirKey {
  const key = keys.get(config) ?? readKey(config);
  keys.set(config, key);
  return key;
}

function readKey(config: string): StateDirKey {
  if (!mentionsKey(config)) return {};
  try {
    const value = keyIn(asMeant(readOwnedSettings(config)));
    if (value === undefined) return {};
    return typeof value === 'string' ? { value } : { isUnusable: true };
  } catch {
    return { isUnusable: true };
  }
}

function mentionsKey(config: string): boolean {
  try {
    // Leave a pipe alone, because it can be read only once.
    return statSync(config).isFile() && KEY_LINE.test(readSettingsFile(config));
  } catch {
    return false;
  }
}

/** If the text is not TOML, the key's own line counts. @throws TomlError if that line is the faulty one */
function keyIn(text: string): unknown {
  try {
    return parse(text)['state_dir'];
  } catch {
    const [beforeTables = ''] = text.split(TABLE_LINE, 1);
    return parse(KEY_LINE.exec(beforeTables)?.[0] ?? '')['state_dir'];
  }
}
