/**
 * Chooses the device nodes and files that a GPU encoder's driver needs, and nothing else. To use their own nodes, tests
 * pass a folder as `root`, in place of `/`.
 */

import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { NIX_DRIVERS, NVIDIA_READS, nvidiaNodes } from '@reelhost/session-ops/sandbox/nvidia-devices';
import type { GpuKind } from '../core/gpu.js';
import type { ShownDevices } from '../sandbox/sandbox.js';

type RenderKind = Exclude<GpuKind, 'nvenc' | 'videotoolbox'>;

const RENDER = /^renderD\d+$/;

const INTEL = '0x8086';
const AMD = '0x1002';
/** The PCI vendors whose GPUs each encoding interface supports. NVIDIA's own driver has no VAAPI. */
const VENDORS: Readonly<Record<RenderKind, readonly string[]>> = { vaapi: [INTEL, AMD], qsv: [INTEL], amf: [AMD] };

/** What the drivers read besides the system's libraries. */
const READS: Readonly<Record<Exclude<GpuKind, 'videotoolbox'>, readonly string[]>> = {
  nvenc: NVIDIA_READS,
  vaapi: ['/usr/share/libdrm', '/usr/share/drirc.d', '/etc/drirc'],
  qsv: ['/usr/share/libdrm', '/usr/share/mfx', '/opt/intel/mediasdk'],
  amf: ['/usr/share/libdrm', '/usr/share/vulkan', '/etc/vulkan', '/opt/amdgpu', '/opt/amdgpu-pro'],
};
/**
 * The environment variables that select WSL 2's GPU driver. Without them, an older libva does not find that driver, and
 * a newer Mesa uses its software renderer.
 */
const WSL_VARIABLES = { LIBVA_DRIVER_NAME: 'd3d12', GALLIUM_DRIVER: 'd3d12' };

/**
 * Returns the devices for one GPU interface, or undefined if this host has none. `chosen` is the owner's choice of
 * render node.
 */
export function gpuDevices(kind: GpuKind, chosen?: string, root = ''): ShownDevices | undefined {
  if (kind === 'videotoolbox') return process.platform === 'darwin' ? { nodes: [], reads: [], links: [] } : undefined;
  const own = kind === 'nvenc' ? nvidiaDevices(root) : renderDevices(kind, chosen, root);
  if (own === undefined) return undefined;
  const nix = existsSync(root + NIX_DRIVERS) ? [NIX_DRIVERS, '/nix/store'] : [];
  const reads = [...READS[kind], ...nix].map((path) => root + path).filter((path) => existsSync(path));
  return { ...own, reads: [...reads, ...own.reads] };
}

function nvidiaDevices(root: string): ShownDevices | undefined {
  const nodes = nvidiaNodes(root);
  return nodes && { nodes, reads: [], links: [], calls: ['unix-listener'] };
}

function renderDevices(kind: RenderKind, chosen: string | undefined, root: string): ShownDevices | undefined {
  const fact = (name: string, path: string): string => textOf(join(root, '/sys/class/drm', name, path));
  const dxg = join(root, '/dev/dxg');
  // WSL 2 has a virtual render node (vgem) without a vendor, and Mesa does the work through dxg.
  const isVirtual = (name: string): boolean =>
    kind === 'vaapi' && existsSync(dxg) && fact(name, 'device/vendor') === '';
  const suits = (name: string): boolean => VENDORS[kind].includes(fact(name, 'device/vendor')) || isVirtual(name);
  const names = namesIn(join(root, '/dev/dri')).filter((name) => RENDER.test(name));
  const name = names.sort().find((each) => (chosen === undefined ? suits(each) : `/dev/dri/${each}` === chosen));
  if (name === undefined) return undefined;
  const drmPath = tryRealPath(join(root, '/sys/class/drm', name));
  const device = tryRealPath(join(root, '/sys/class/drm', name, 'device'));
  // libdrm finds a node's GPU through the link in /sys/dev/char, and Intel's runtime through that in /sys/class/drm.
  const paths = [`/sys/dev/char/${fact(name, 'dev')}`, `/sys/class/drm/${name}`];
  const shown: ShownDevices = {
    nodes: [join(root, '/dev/dri', name)],
    reads: device === undefined ? [] : [device],
    links: drmPath === undefined ? [] : paths.map((path) => ({ path, target: drmPath })),
    // Allow listing /dev/dri, without which libdrm's drmGetDevice2 fails, and so does AMD's driver.
    lists: [join(root, '/dev/dri')],
    calls: fact(name, 'device/vendor') === INTEL ? ['intel-memory'] : [],
  };
  return isVirtual(name) ? { ...shown, nodes: [...shown.nodes, dxg], variables: WSL_VARIABLES } : shown;
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

function tryRealPath(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
