import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it, vi } from 'vitest';
import { checkHost } from './host-checks.js';
import { installHint, sandboxAdvice } from './probe/advice.js';

const scope = new Scope();
afterEach(() => scope.close());

async function system(files: Record<string, string>) {
  const root = await scope.tempDir('root');
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  }
  return root;
}

it('names the encoders and filters that an ffmpeg lacks', async () => {
  const root = await system({
    ffmpeg: `#!/bin/sh\n"${process.env['REELHOST_FFMPEG']}" "$@" | grep -Ev ' (libx265|subtitles|zscale) '\n`,
  });
  const checks = await checkHost({ ...process.env, REELHOST_FFMPEG: join(root, 'ffmpeg') });
  expect(Object.fromEntries(checks.map((check) => [check.code, check]))).toMatchObject({
    encoders: {
      state: 'warn',
      message: 'this ffmpeg lacks libx265 (for archive-h265)',
      fix: expect.stringContaining(installHint()),
    },
    decoders: { state: 'pass' },
    filters: { state: 'warn', message: expect.stringMatching(/lacks subtitles .*, zscale \(for HDR/) },
  });
});

it.each(['ffmpeg', 'ffprobe'])('tries the program that --%s names', async (name) => {
  const gone = join(await system({}), name);
  const [check] = await checkHost(process.env, [`--${name}`, gone]);
  expect(check).toMatchObject({ state: 'fail', message: expect.stringContaining(gone) });
});

it('reports a temporary folder that is gone', async () => {
  const gone = join(await system({}), 'gone');
  vi.stubEnv('TMPDIR', gone);
  try {
    const [check] = await checkHost(process.env);
    expect(check).toMatchObject({ state: 'fail', message: expect.stringContaining(`temporary folder ${gone} is not`) });
  } finally {
    vi.unstubAllEnvs();
  }
});

it.each([
  ['darwin', '', 'brew install ffmpeg-full'],
  ['linux', 'ID=fedora', 'RPM Fusion'],
  ['linux', 'ID="rocky"\nID_LIKE="rhel centos fedora"', 'RPM Fusion'],
  ['linux', 'ID=ubuntu\nID_LIKE=debian', 'sudo apt install ffmpeg'],
  ['linux', 'ID=nixos', 'libx264'],
] as const)('names a full ffmpeg on %s %j', async (platform, release, advice) => {
  expect(installHint(platform, await system({ 'etc/os-release': release }))).toContain(advice);
});

const UBUNTU = {
  'etc/os-release': 'ID=ubuntu\nID_LIKE=debian',
  'proc/sys/kernel/apparmor_restrict_unprivileged_userns': '1\n',
};

it.each([
  [
    'Ubuntu 24.04',
    { ...UBUNTU, 'usr/bin/bwrap': '' },
    /^load the AppArmor.*apparmor-profiles.*sudo cp .*apparmor_parser -r/,
  ],
  ['Ubuntu 24.04 without bubblewrap', UBUNTU, /apt install bubblewrap.*then load the AppArmor/],
  ['a container on it', { ...UBUNTU, '.dockerenv': '' }, /^in a container use Landlock/],
  [
    'a host without user namespaces',
    { 'usr/bin/bwrap': '', 'proc/sys/user/max_user_namespaces': '0\n' },
    /^allow user namespaces/,
  ],
])('says how to get a sandbox on %s', async (_, files, advice) => {
  expect(sandboxAdvice('linux', await system(files))).toMatch(advice);
});
