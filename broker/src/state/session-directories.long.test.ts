import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { SessionDirectories } from './session-directories.js';

const state = mkdtempSync(join(tmpdir(), 'reelhost-sessions-'));
afterEach(() => rmSync(state, { recursive: true, force: true }));

/** Nests folders until no path can name the innermost one. */
function nest(directory: string): void {
  const script = "for (let n = 0; n < 500; n++) { fs.mkdirSync('a-long-name'); process.chdir('a-long-name'); }";
  execFileSync(process.execPath, ['-e', script], { cwd: directory });
}

it('removes a session and sweeps an orphan with their pins, whatever a program left in them', async () => {
  const directories = new SessionDirectories(state);
  for (const id of ['closed', 'orphan', 'alive']) {
    directories.make(id);
    nest(directories.pathOf(id));
    mkdirSync(`${directories.pathOf(id)}+pins`);
  }
  await directories.remove('closed');
  const swept = directories.sweep((id) => id === 'alive', '1');
  await swept.done;
  expect(swept.directories).toBe(1);
  expect(readdirSync(state)).toEqual(['sessions']);
  expect(readdirSync(join(state, 'sessions'))).toEqual(['alive', 'alive+pins']);
  await directories.remove('alive');
});
