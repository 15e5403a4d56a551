/** Runs once before the long suite, after global-setup.ts. Programs that inherit NODE_OPTIONS then start faster. */
import { execFileSync } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Node's official builds hold a snapshot of their own start-up. A build without one, such as conda-forge's, takes three
 * times as long to start, so this function builds that snapshot. Node 20 cannot build it.
 */
function snapshotOptions(folder: string): string[] {
  const hasSnapshot = Reflect.get(process.config.variables, 'node_use_node_snapshot') !== false;
  if (hasSnapshot || process.version.startsWith('v20.')) return [];
  const blob = join(folder, 'snapshot.blob');
  execFileSync(process.execPath, ['--snapshot-blob', blob, '--build-snapshot', 'node:generate_default_snapshot']);
  chmodSync(blob, 0o644);
  return [`--snapshot-blob=${JSON.stringify(blob)}`];
}

export function setup(): void {
  const folder = join(tmpdir(), 'code-cache');
  const preload = join(folder, 'preload.cjs');
  mkdirSync(folder);
  copyFileSync(new URL('code-cache.cjs', import.meta.url), preload);
  // Some tests start programs as another user.
  chmodSync(preload, 0o644);
  process.env['NODE_OPTIONS'] = [`--require=${JSON.stringify(preload)}`, ...snapshotOptions(folder)].join(' ');
}
