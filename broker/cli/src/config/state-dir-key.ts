/**
 * Reads `state_dir` alone. Checking the whole configuration would fail for an unrelated mistake, and would look at
 * each granted folder, which may lie on a hung share.
 */
import { dirname } from 'node:path';
import { readOwnedSettings } from '@reelhost/daemon/fs/settings-file';
import { parse } from 'smol-toml';
import { expandHome, type HostPaths } from './paths.js';
import { asMeant } from './typed-text.js';

/** @throws if the file is unreadable or is not TOML, or if the key is not a path */
export function readStateDir({ config, stateDir }: HostPaths): string {
  const { state_dir } = parse(asMeant(readOwnedSettings(config)));
  if (state_dir === undefined) return stateDir;
  if (typeof state_dir !== 'string') throw new TypeError('state_dir is not a path');
  return expandHome(state_dir, dirname(config));
}
