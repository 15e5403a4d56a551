/**
 * The choice of device nodes, and the sandbox around them. Ordinary files stand for the nodes in the table. Where the user
 * may make nodes, one that behaves like /dev/null is used in every sandbox of this computer.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires, requiresThat } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openMediaKit } from '../media-session.test-kit.js';
import { nodeAdvice } from './gpu-advice.js';
import { gpuDevices } from './gpu-devices.js';
import { AMD, addFile, addGpu, addNvidiaDriver, INTEL, NVIDIA } from './gpu-tree.test-kit.js';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'reelhost-gpu-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const card = (number: number, vendor: string): void => addGpu(root, number, vendor);
const node = (name: string): void => addFile(root, `/dev/${name}`);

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
    addGpu(root, 128, undefined);
    expect([nodes('vaapi'), nodes('qsv')]).toEqual([['/dev/dri/renderD128', '/dev/dxg'], undefined]);
  });

  it('a missing nvidia-uvm has a command that creates it', () => {
    addNvidiaDriver(root);
    expect(nodeAdvice('nvenc', gpuDevices('nvenc', undefined, root))).toContain('nvidia-modprobe -u -c 0');
    node('nvidia-uvm');
    expect(nodeAdvice('nvenc', gpuDevices('nvenc', undefined, root))).toBeUndefined();
  });

  it('the owner may choose another card, and only one that is there', () => {
    card(128, INTEL ?? '');
    card(129, AMD ?? '');
    expect(nodes('vaapi', '/dev/dri/renderD129')).toEqual(['/dev/dri/renderD129']);
    expect(nodes('vaapi', '/dev/dri/renderD130')).toBeUndefined();
    expect(gpuDevices('vaapi', undefined, root)).toMatchObject({
      links: [{ path: '/sys/dev/char/226:128' }, { path: '/sys/class/drm/renderD128' }],
      reads: expect.arrayContaining([join(root, 'sys/devices/pci0000:00/0000:00:00.0')]),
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
