/**
 * `doctor` and `run` on simulated desktops. An outer bubblewrap gives each desktop its own /dev, /sys and
 * /run, with /dev/full and /dev/zero as device nodes. fixtures/media/stand-in-gpu.c plays the drivers.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import { reelhostScript, repositoryRoot, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { AMD, addFile, addGpu, addNvidiaDriver, INTEL, NVIDIA } from './probe/gpu-tree.test-kit.js';

const scope = new Scope();
afterAll(() => scope.close());
const canSimulate = requires('bubblewrap', 'system-ffmpeg', 'program:cc');
/** The device numbers of the nodes. renderD128 is /dev/zero, and all others are /dev/full. */
const [FULL, ZERO] = ['1:7', '1:5'];

interface Desktop {
  /** Macros of the stand-in. */
  defines?: string[];
  variables?: Record<string, string>;
  layOut(root: string): void;
}

/** Intel's node is the second, and the drivers lie in the store. */
const NIXOS_LAPTOP: Desktop = {
  defines: ['DRIVER_LIBRARY="/run/opengl-driver/lib/driver.so"'],
  layOut(root) {
    addNvidiaDriver(root);
    addGpu(root, 128, NVIDIA, ZERO);
    addGpu(root, 129, INTEL, FULL);
    addFile(root, '/nix/store/mesa/lib/driver.so');
    mkdirSync(join(root, 'nix/store/drivers'));
    symlinkSync('/nix/store/mesa/lib', join(root, 'nix/store/drivers/lib'));
    symlinkSync('/nix/store/drivers', join(root, 'run/opengl-driver'));
  },
};
const RADEON: Desktop = { layOut: (root) => addGpu(root, 128, AMD, ZERO) };
const WSL: Desktop = {
  variables: { WSL_DISTRO_NAME: 'Debian' },
  layOut(root) {
    addGpu(root, 128, undefined, ZERO);
    addFile(root, '/dev/dxg');
  },
};
const FUTURE_NVIDIA: Desktop = { defines: ['FUTURE_DRIVER'], layOut: addNvidiaDriver };

/** Runs a shell script on the desktop, and returns what it prints. */
async function onDesktop(desktop: Desktop, sandbox: string, script: string): Promise<string> {
  const root = await scope.tempDir('gpu');
  for (const folder of ['run', 'nix', 'sys/devices/system', 'ffmpeg/bin', 'ffmpeg/lib', 'tools', 'work'])
    mkdirSync(join(root, folder), { recursive: true });
  desktop.layOut(root);
  const [ffmpeg, real] = [join(root, 'ffmpeg/bin/ffmpeg'), join(root, 'ffmpeg/lib/ffmpeg')];
  copyFileSync('/usr/bin/ffmpeg', real);
  const defines = [`REAL_FFMPEG="${real}"`, ...(desktop.defines ?? [])].map((each) => `-D${each}`);
  execFileSync('cc', [...defines, '-o', ffmpeg, join(repositoryRoot(), 'fixtures/media/stand-in-gpu.c'), '-ldl']);
  if (sandbox === 'landlock') {
    writeFileSync(join(root, 'tools/bwrap'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    symlinkSync(join(process.env['REELHOST_LANDLOCK_PATH'] || '/usr/bin', 'setpriv'), join(root, 'tools/setpriv'));
  }
  const env = {
    ...process.env,
    ...desktop.variables,
    REELHOST_HOME: join(root, 'home'),
    REELHOST_FFMPEG: ffmpeg,
    REELHOST_FFPROBE: '/usr/bin/ffprobe',
    REELHOST_SANDBOX_PATH: join(root, 'tools'),
  };
  const prelude = `reelhost() { "$node" "$cli" "$@"; }; node=$1 cli=$2; trap 'reelhost stop >/dev/null 2>&1' EXIT`;
  const shell = ['sh', '-c', `${prelude}\n${script}`, 'sh', process.execPath, reelhostScript()];
  const cwd = join(root, 'work');
  const { stdout, stderr } = spawnSync('bwrap', [...mountsOf(root), ...shell], { cwd, env, encoding: 'utf8' });
  return stdout + stderr;
}

function mountsOf(root: string): string[] {
  const own = ['dev', 'sys', 'run', 'nix'];
  const kept = readdirSync('/', { withFileTypes: true }).filter(({ name }) => !own.includes(name));
  const nodes = readdirSync(join(root, 'dev'), { recursive: true, encoding: 'utf8' }).filter((name) => name !== 'dri');
  return [
    // The stand-in's shared memory segment ends with the desktop.
    '--unshare-ipc',
    ...kept.flatMap((entry) =>
      entry.isSymbolicLink()
        ? ['--symlink', readlinkSync(`/${entry.name}`), `/${entry.name}`]
        : ['--bind', `/${entry.name}`, `/${entry.name}`],
    ),
    ...['sys', 'run', 'nix'].flatMap((name) => ['--bind', join(root, name), `/${name}`]),
    ...['--ro-bind', '/sys/devices/system', '/sys/devices/system', '--dev', '/dev'],
    ...nodes.flatMap((node) => ['--dev-bind', node === 'dri/renderD128' ? '/dev/zero' : '/dev/full', `/dev/${node}`]),
  ];
}

async function doctor(desktop: Desktop, sandbox: string): Promise<Record<string, CheckResult>> {
  const { checks } = JSON.parse(await onDesktop(desktop, sandbox, 'reelhost doctor --json')) as {
    checks: CheckResult[];
  };
  const byCode = Object.fromEntries(checks.map((check) => [check.code, check]));
  expect(byCode['sandbox']?.message).toMatch(new RegExp(`^${sandbox}, network closed`));
  return byCode;
}

const encodeWith = (encoder: string): string =>
  `reelhost run -- ffmpeg -v error -f lavfi -i testsrc=d=1:r=3:s=64x64 -c:v ${encoder} ${encoder}.mp4; echo "exit $?"`;
const countFrames = (encoder: string): string =>
  `echo ${encoder} $(ffprobe -v error -show_entries stream=nb_frames -of csv=p=0 ${encoder}.mp4)`;

describe.each([
  ['bubblewrap', canSimulate],
  ['landlock', canSimulate && requires('landlock')],
])('in %s', (sandbox, isThere) => {
  const test = it.runIf(isThere);

  test('a NixOS laptop encodes with NVENC, QSV and VAAPI, also before its first CUDA program', async () => {
    const encoders = ['h264_nvenc', 'h264_qsv', 'h264_vaapi'];
    const script = [...encoders.map(encodeWith), ...encoders.map(countFrames), 'reelhost status'].join('\n');
    const output = await onDesktop(NIXOS_LAPTOP, sandbox, script);
    expect(output).toContain('h264_nvenc 3\nh264_qsv 3\nh264_vaapi 3\n');
    expect(output).toContain(sandbox);
  });

  test('doctor finds VAAPI on an AMD GPU', async () => {
    const checks = await doctor(RADEON, sandbox);
    expect(checks['gpu']).toMatchObject({ state: 'pass', message: expect.stringContaining('h264_vaapi') });
    expect(Object.keys(checks).filter((code) => /^(gpu|wsl)_/.test(code))).toEqual([]);
  });

  test('doctor finds NVENC and VAAPI under WSL 2, and warns of Landlock there', async () => {
    const checks = await doctor(WSL, sandbox);
    expect(checks['gpu']?.message).toMatch(/h264_nvenc, h264_vaapi/);
    expect(checks['wsl_sandbox']?.state).toBe(sandbox === 'landlock' ? 'warn' : undefined);
  });

  test('doctor leaves the GPU of a configured host alone until the owner enables it', async () => {
    const script = `printf '[[executor]]\\nname = "ffmpeg"\\n' >host.toml; reelhost doctor --config host.toml --json`;
    const { checks } = JSON.parse(await onDesktop(FUTURE_NVIDIA, sandbox, script)) as { checks: CheckResult[] };
    expect(checks.filter(({ code }) => code.startsWith('gpu'))).toMatchObject([
      { code: 'gpu', state: 'skip', message: expect.stringContaining('gpu = "local"') },
    ]);
  });

  test('doctor and the job name the sandbox if a driver needs more than it allows', async () => {
    const cause = `the sandbox \\(${sandbox}\\) blocks h264_nvenc.*"/sys/module/nvidia/version failed: `;
    const checks = await doctor(FUTURE_NVIDIA, sandbox);
    expect(checks['gpu_sandbox']).toMatchObject({
      state: 'warn',
      message: expect.stringMatching(cause),
      fix: expect.stringContaining('--unchecked'),
    });
    const script = [encodeWith('h264_nvenc'), encodeWith('h264_nvenc').replace('run', 'run --unchecked')];
    const output = await onDesktop(FUTURE_NVIDIA, sandbox, [...script, countFrames('h264_nvenc')].join('\n'));
    expect(output).toMatch(new RegExp(`reelhost: .*${cause}.*--unchecked`));
    expect(output).toMatch(/^exit 1$.*^exit 0\nh264_nvenc 3$/ms);
  });
});

describe.runIf(canSimulate)('a driver that needs a variable', () => {
  const needing = (name: string, value: string): Desktop => ({
    ...RADEON,
    defines: [`DRIVER_VARIABLE="${name}"`],
    variables: { [name]: value },
  });

  it('gets that variable in the trial after a failed job, so it is not blamed', async () => {
    const script = [encodeWith('h264_vaapi').replace('-c:v', '-map 0:a -c:v'), encodeWith('h264_vaapi')];
    const output = await onDesktop(needing('LIBVA_DRIVER_NAME', 'radeonsi'), 'bubblewrap', script.join('\n'));
    expect(output).toMatch(/^exit [1-9].*^exit 0$/ms);
    expect(output).not.toContain('test frame');
  });

  it('gets a library path only with --unchecked, and the failed job says so', async () => {
    const unchecked = encodeWith('h264_vaapi').replace(
      'run -- ffmpeg',
      'run --unchecked -- ffmpeg -vaapi_device /dev/dri/renderD128',
    );
    const script = [encodeWith('h264_vaapi'), unchecked, countFrames('h264_vaapi')];
    const output = await onDesktop(needing('LD_LIBRARY_PATH', '/opt/va/lib'), 'bubblewrap', script.join('\n'));
    expect(output).toMatch(/needs LD_LIBRARY_PATH.*only "reelhost run --unchecked"/);
    expect(output).toMatch(/^exit 1$.*^exit 0\nh264_vaapi 3$/ms);
  });
});
