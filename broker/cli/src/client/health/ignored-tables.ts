/**
 * Warns about configuration tables that a host started on demand ignores, although their owner expects them to work.
 */

import { statSync } from 'node:fs';
import { readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import type { UpConfig } from '../../config/config.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import { hostPaths } from '../../config/paths.js';
import { serviceStart } from '../caller/own-service.js';
import type { UpStatus } from '../state-dir/status-file.js';
import type { Trouble } from './trouble.js';

/** A quick test for the ignored tables, so that `status` need not load the TOML parser for most files. */
const MAY_HAVE_TABLE = /^[^\w#\n]*(?:watch|bridge|bencher)\b/m;

/**
 * Warns of the tables that an on-demand host ignores. It reads the configuration file as it is now, so that it also
 * warns of tables that the host has not loaded yet, which a reload would ignore too.
 */
export async function ignoredTableWarnings(up: UpStatus, stateDir: string): Promise<Trouble[]> {
  if (up.config !== LOCAL_HOST || up.source === undefined || up.stopping === true) return [];
  const { file } = up.source;
  // Ignore read errors, because the file may be missing, and `reload` and `submit` report an invalid file.
  const config = await readIfRelevant(file).catch(() => undefined);
  const tables = [
    ...(config?.watch.length ? ['[[watch]]'] : []),
    ...(config?.bridge?.enabled ? ['[bridge]'] : []),
    ...(config?.bencher?.enabled ? ['[bencher]'] : []),
  ];
  if (tables.length === 0) return [];
  const message = `this host was started on demand, so it ignores ${tables.join(' and ')} in ${file}`;
  const fix = `start a permanent host, which takes over: ${serviceStart({ config: file, stateDir }) ?? 'reelhost up'}`;
  return [{ code: 'config_ignored', message, fix }];
}

async function readIfRelevant(file: string): Promise<UpConfig | undefined> {
  // Read only a regular file, because reading a pipe would block.
  if (!statSync(file).isFile() || !MAY_HAVE_TABLE.test(readSettingsFile(file))) return undefined;
  const { readConfig } = await import('../../config/config.js');
  return readConfig(hostPaths({ config: file }));
}
