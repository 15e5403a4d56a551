import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES, writeHostFile } from '@reelhost/daemon/host/host-files';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { handBack } from './hand-back.js';

const scope = new Scope();
afterEach(() => scope.close());

it('does not blame the bridge for a request that cannot be written', async () => {
  const stateDir = await scope.tempDir('state');
  writeHostFile(stateDir, 'bridgeStatus', { pid: process.pid, jobs: [{ jobId: 'job', epoch: 1 }] });
  mkdirSync(join(stateDir, HOST_FILES.bridgeCancel));
  expect(await handBack('job', stateDir)).toBe('unwritten');
});
