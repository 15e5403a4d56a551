import { execFileSync, spawnSync } from 'node:child_process';
import { buffer } from 'node:stream/consumers';
import { requiresThat, Scope } from '@reelhost/fixtures/harness';
import { afterAll, expect, it, vi } from 'vitest';
import { buildRuntime } from './build.js';

const scope = new Scope();
afterAll(() => scope.close());
const folder = await scope.tempDir('root');
const { status } = spawnSync('python3', ['-c', 'import os; os.setxattr(".", "user.provenance", b"1")'], {
  cwd: folder,
});

it.runIf(requiresThat('xattrs', status === 0 ? undefined : 'python3 cannot set extended attributes here'))(
  "sends the engine no extended attributes, even if tar packs them by default, as Apple's does",
  async () => {
    vi.stubEnv('TAR_OPTIONS', '--xattrs');
    scope.defer('variables', () => void vi.unstubAllEnvs());
    expect(execFileSync('tar', ['-C', folder, '-cf', '-', '.']).includes('provenance')).toBe(true);
    const docker = { importImage: async (tar) => Promise.reject(await buffer(tar)) };
    const order = { image: 'a', folder, say: () => undefined };
    const sent = await buildRuntime({ engine: { docker } }, order, {}).catch((archive) => archive);
    expect([sent.includes('ustar'), sent.includes('provenance')]).toEqual([true, false]);
  },
);
