import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SessionPaths } from '../core/argv/session-paths.js';
import { localFiles } from './local-files.js';

it("lets the validator accept a playlist without listing the other videos' files", () => {
  const cwd = mkdtempSync(join(tmpdir(), 'rh-local-files-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, 'other0.ts'), '');
  const files = localFiles({ cwd, given: {} });
  const names = vi.spyOn(files, 'names');
  expect(new SessionPaths(files, 'typed').beside('a.m3u8')).toBeUndefined();
  expect(names).not.toHaveBeenCalled();
});
