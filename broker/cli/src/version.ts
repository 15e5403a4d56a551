/** Reads the versions of reelhost and its packages, for `--version`, `version` and bug reports. */
import { readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { print, printJson } from './terminal/terminal.js';

/** The version of this command. */
export const version = ownVersion(import.meta.url);

/** The release before this one. This command works with a running host of that release, and refuses older ones. */
export const PREVIOUS_RELEASE = '0.16.0';

const BROKER = '@reelhost/broker';
const PARTS = [BROKER, '@reelhost/bridge', '@reelhost/executor-ffmpeg', '@reelhost/executor-remotion', '@reelhost/sdk'];

/** `reelhost version`: the installed versions, without starting anything. */
export async function printVersions(options: { json?: boolean }): Promise<number> {
  const parts = Object.fromEntries(PARTS.map((name) => [name, manifestOf(name)?.version ?? null]));
  parts['better-sqlite3'] = sqliteVersion();
  if (options.json === true) {
    const { platform, arch, versions } = process;
    printJson({
      schema: 'reelhost.version/1',
      reelhost: version,
      node: versions.node,
      platform,
      arch,
      /** The version of each package. Null if it is not installed. */
      parts,
    });
    return 0;
  }
  print(`reelhost ${version} (node ${process.versions.node}, ${process.platform} ${process.arch})`);
  for (const [name, found] of Object.entries(parts)) print(`  ${name.padEnd(28)} ${found ?? 'not installed'}`);
  return 0;
}

/** The version of the native module that the broker loads; null when there is none. */
export function sqliteVersion(): string | null {
  return manifestOf('better-sqlite3', manifestOf(BROKER)?.file)?.version ?? null;
}

/**
 * Reads a package.json without loading the package. It searches the folders that Node would search from the file
 * `from`.
 */
function manifestOf(
  name: string,
  from: string = fileURLToPath(import.meta.url),
): { file: string; version: string } | null {
  for (const folder of createRequire(from).resolve.paths(name) ?? []) {
    try {
      const file = realpathSync(join(folder, name, 'package.json'));
      return { file, version: (JSON.parse(readFileSync(file, 'utf8')) as { version: string }).version };
    } catch {
      // The package is not readable here, so try the next folder.
    }
  }
  return null;
}
