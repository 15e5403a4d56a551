/** Runs once before the long suite, after global-setup.ts. Programs that inherit NODE_OPTIONS then share a code cache. */
import { chmodSync, copyFileSync, mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export function setup(): void {
  const folder = join(tmpdir(), 'code-cache');
  const preload = join(folder, 'preload.cjs');
  mkdirSync(folder);
  copyFileSync(new URL('code-cache.cjs', import.meta.url), preload);
  // Some tests start programs as another user.
  chmodSync(preload, 0o644);
  process.env['NODE_OPTIONS'] = `--require=${JSON.stringify(preload)}`;
}
