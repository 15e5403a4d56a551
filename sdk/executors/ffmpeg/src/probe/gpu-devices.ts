/**
 * Chooses the device nodes that an encoder needs, and no others. `root` stands before every path, for tests with nodes of
 * their own.
 */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { GpuKind } from '../core/gpu.js';
import type { ShownDevices } from '../sandbox/sandbox.js';

/** Under WSL2 the card is `dxg`, and its driver lies in /usr/lib/wsl. */
const NVIDIA = /^(?:nvidia(?:\d+|ctl|-uvm|-uvm-tools|-modeset)|dxg)$/;
const RENDER = /^renderD\d+$/;

/** PCI vendors that an interface serves. NVIDIA's own driver has no VAAPI. */
const VENDORS: Readonly<Record<'vaapi' | 'qsv' | 'amf', readonly string[]>> = {
  vaapi: ['0x8086', '0x1002'],
  qsv: ['0x8086'],
  amf: ['0x1002'],
};

/** What the drivers read besides libraries. */
const READS: Readonly<Record<Exclude<GpuKind, 'videotoolbox'>, readonly string[]>> = {
  nvenc: ['/proc/driver/nvidia', '/proc/devices', '/proc/modules'],
  vaapi: ['/usr/share/libdrm', '/usr/share/drirc.d'],
  qsv: ['/usr/share/libdrm'],
  amf: ['/usr/share/libdrm', '/usr/share/vulkan', '/etc/vulkan', '/opt/amdgpu', '/opt/amdgpu-pro'],
};

/** The devices for one interface; undefined when this computer has none. `chosen` is the render node of the owner. */
export function gpuDevices(kind: GpuKind, chosen?: string, root = ''): ShownDevices | undefined {
  if (kind === 'videotoolbox') return process.platform === 'darwin' ? { nodes: [], reads: [], links: [] } : undefined;
  const reads = READS[kind].filter((path) => existsSync(path));
  if (kind === 'nvenc') {
    const names = namesIn(join(root, '/dev')).filter((name) => NVIDIA.test(name));
    if (!names.includes('nvidiactl') && !names.includes('dxg')) return undefined;
    return { nodes: names.map((name) => join(root, '/dev', name)), reads, links: [] };
  }
  const fact = (name: string, path: string): string => {
    try {
      return readFileSync(join(root, '/sys/class/drm', name, path), 'utf8').trim();
    } catch {
      return '';
    }
  };
  const nodes = namesIn(join(root, '/dev/dri')).filter((name) => RENDER.test(name));
  const suits = (name: string): boolean =>
    chosen === undefined ? VENDORS[kind].includes(fact(name, 'device/vendor')) : join('/dev/dri', name) === chosen;
  const name = nodes.sort().find(suits);
  if (name === undefined) return undefined;
  const place = realPlace(join(root, '/sys/class/drm', name));
  const device = realPlace(join(root, '/sys/class/drm', name, 'device'));
  const links = place === undefined ? [] : [{ path: `/sys/dev/char/${fact(name, 'dev')}`, target: place }];
  // Drivers find out by these facts which card a node belongs to.
  return { nodes: [join(root, '/dev/dri', name)], reads: device === undefined ? reads : [...reads, device], links };
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

function realPlace(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
