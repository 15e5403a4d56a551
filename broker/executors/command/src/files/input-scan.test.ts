import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { DEFAULT_INPUT_LIMITS } from '@reelhost/daemon/tasks/offered-args';
import { expect, onTestFinished, test } from 'vitest';
import { scanInputs } from './input-scan.js';

test('an old output that was set aside on SMB is not an input of a later job', async ({ signal }) => {
  const cwd = mkdtempSync(join(tmpdir(), 'scan-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const name of ['.notes.old', '.reelhost-39d05ac91250.old']) writeFileSync(join(cwd, name), '');
  const options = { cwd, limits: DEFAULT_INPUT_LIMITS, signal, earlierOutputs: undefined };
  const { files } = await scanInputs({ assets: { paths: [cwd], isArray: false } }, options);
  expect(files.map(({ path }) => basename(path))).toEqual(['.notes.old']);
});
