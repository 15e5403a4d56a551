/**
 * The choice of device nodes, and the sandbox around them. Ordinary files stand for the nodes in the table. Where the user
 * may make nodes, one that behaves like /dev/null is used in every sandbox of this computer.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires, requiresThat } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openMediaKit } from '../media-session.test-kit.js';
import { gpuDevices } from './gpu-devices.js';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'reelhost-gpu-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** A card as the system shows it. */
function card(number: number, vendor: string): void {
  const device = join(root, `sys/devices/pci0/0${number}`);
  const drm = join(device, `drm/renderD${number}`);
  mkdirSync(drm, { recursive: true });
  writeFileSync(join(device, 'vendor'), `${vendor}\n`);
  writeFileSync(join(drm, 'dev'), `226:${number}\n`);
  symlinkSync('../..', join(drm, 'device'));
  mkdirSync(join(root, 'sys/class/drm'), { recursive: true });
  symlinkSync(drm, join(root, `sys/class/drm/renderD${number}`));
  node(`dri/renderD${number}`);
  node(`dri/card${number - 128}`);
}
function node(name: string): void {
  mkdirSync(join(root, 'dev/dri'), { recursive: true });
  writeFileSync(join(root, 'dev', name), '');
}
const [INTEL, AMD, NVIDIA] = ['0x8086', '0x1002', '0x10de'];

describe.runIf(requires('linux'))('the nodes of an encoder', () => {
  const nodes = (...question: Parameters<typeof gpuDevices> extends [infer K, ...unknown[]] ? [K, string?] : never) =>
    gpuDevices(question[0], question[1], root)?.nodes.map((path) => path.slice(root.length));

  it.each([
    ['Intel alone', [INTEL], ['renderD128', 'renderD128', undefined]],
    ['AMD alone', [AMD], ['renderD128', undefined, 'renderD128']],
    ['a laptop with NVIDIA and Intel', [NVIDIA, INTEL], ['renderD129', 'renderD129', undefined]],
    ['Intel and an AMD card', [INTEL, AMD], ['renderD128', 'renderD128', 'renderD129']],
    ['none', [], [undefined, undefined, undefined]],
  ])('%s', (_, vendors, expected) => {
    for (const [at, vendor] of vendors.entries()) card(128 + at, vendor ?? '');
    const path = (name: string | undefined) => name && [`/dev/dri/${name}`];
    expect([nodes('vaapi'), nodes('qsv'), nodes('amf')]).toEqual(expected.map(path));
  });

  it('NVIDIA has nodes of its own, and none of them is a screen', () => {
    for (const name of ['nvidia0', 'nvidia1', 'nvidia-uvm', 'nvidia-modeset', 'nvidia-caps', 'null']) node(name);
    expect(nodes('nvenc')).toBeUndefined();
    node('nvidiactl');
    expect(nodes('nvenc')?.sort()).toEqual(
      ['/dev/nvidia-modeset', '/dev/nvidia-uvm', '/dev/nvidia0', '/dev/nvidia1', '/dev/nvidiactl'].sort(),
    );
  });

  it('WSL2 shows the card as dxg', () => {
    node('dxg');
    expect(nodes('nvenc')).toEqual(['/dev/dxg']);
  });

  it('the owner may choose another card, and only one that is there', () => {
    card(128, INTEL ?? '');
    card(129, AMD ?? '');
    expect(nodes('vaapi', '/dev/dri/renderD129')).toEqual(['/dev/dri/renderD129']);
    expect(nodes('vaapi', '/dev/dri/renderD130')).toBeUndefined();
    expect(gpuDevices('vaapi', undefined, root)).toMatchObject({
      links: [{ path: '/sys/dev/char/226:128' }],
      reads: expect.arrayContaining([join(root, 'sys/devices/pci0/0128')]),
    });
  });
});

/** A second /dev/null: what is written to it is gone. */
const mayMakeNodes = (): boolean => {
  const path = join(tmpdir(), `reelhost-node-${process.pid}`);
  const { status } = spawnSync('mknod', [path, 'c', '1', '3']);
  const canOpen = status === 0 && spawnSync('sh', ['-c', `echo x > ${path}`]).status === 0;
  rmSync(path, { force: true });
  return canOpen;
};

it.runIf(
  requires('bubblewrap') &&
    requiresThat(
      'device-nodes',
      mayMakeNodes() ? undefined : 'run as root, with a temporary folder that allows devices',
    ),
)('a sandbox shows the node to the argv that needs it, and to no other', async () => {
  card(128, INTEL ?? '');
  const path = join(root, 'dev/dri/renderD128');
  rmSync(path);
  spawnSync('mknod', ['-m', '666', path, 'c', '1', '3']);
  const devices = gpuDevices('vaapi', undefined, root);
  const kit = await openMediaKit();
  try {
    const { dir } = await kit.session();
    const write = (shown: typeof devices): number | null => {
      const { sandbox, programs, environment } = kit.services;
      const argv = ['-v', 'error', '-f', 'lavfi', '-i', 'anullsrc', '-t', '1', '-f', 'wav', '-y', path];
      const program = programs.ffmpeg;
      const command = sandbox.wrap({ program, argv, sessionDir: dir, environment, devices: shown });
      const [input, filter] = command.inputs ?? [];
      writeFileSync(join(root, 'args'), input ?? '');
      writeFileSync(join(root, 'filter'), filter ?? '');
      const script = `exec "$@" 3< '${join(root, 'args')}' 4< '${join(root, 'filter')}'`;
      const words = ['-c', script, 'sh', command.program, ...command.argv];
      return spawnSync('sh', words, { cwd: dir, env: command.environment }).status;
    };
    expect(write(devices)).toBe(0);
    expect(write(undefined)).not.toBe(0);
  } finally {
    await kit.close();
  }
});
