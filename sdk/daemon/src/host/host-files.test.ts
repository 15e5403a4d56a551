import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { HOST_FILES, readHostFile, writeHostFile } from './host-files.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rh-files-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

it('reads what was written, and never waits for a pipe or reads a file without end', () => {
  writeHostFile(folder, 'bridgeStatus', { state: 'connected' });
  expect(JSON.parse(readHostFile(folder, 'bridgeStatus'))).toEqual({ state: 'connected' });
  truncateSync(join(folder, HOST_FILES.bridgeStatus), 3 * 1024 ** 3);
  execFileSync('mkfifo', [join(folder, HOST_FILES.bridgeControl)]);
  for (const name of ['bridgeStatus', 'bridgeControl'] as const) {
    expect(() => readHostFile(folder, name)).toThrow('is not a file of reelhost');
  }
});
