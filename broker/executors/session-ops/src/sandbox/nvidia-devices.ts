/** Lists what NVIDIA's driver needs inside a sandbox. Tests pass a folder as `root`, in place of `/`. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';

/** Matches NVIDIA's device nodes. Under WSL 2 every GPU is `dxg`, and its driver is in /usr/lib/wsl. */
const NVIDIA = /^(?:nvidia(?:\d+|ctl|-uvm|-uvm-tools|-modeset)|dxg)$/;

/** What the driver reads besides the system's libraries. */
export const NVIDIA_READS: readonly string[] = [
  '/proc/driver/nvidia',
  '/proc/devices',
  '/proc/modules',
  '/proc/sys/vm/mmap_min_addr',
  '/sys/module/nvidia/initstate',
  '/sys/module/nvidia_uvm/initstate',
  '/sys/module/nvidia_modeset/initstate',
  '/sys/devices/system/memory/block_size_bytes',
];

/** The folder in which NixOS has links to the GPU drivers in the Nix store. */
export const NIX_DRIVERS = '/run/opengl-driver';

export const MISSING_UVM = 'the device nvidia-uvm is missing: run "nvidia-modprobe -u -c 0"';

/** Returns the nodes of all cards, because hiding one renumbers the others. Undefined if the driver has none. */
export function nvidiaNodes(root = ''): string[] | undefined {
  const folder = join(root, '/dev');
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => NVIDIA.test(name)) : [];
  return names.includes('nvidiactl') || names.includes('dxg') ? names.map((name) => join(folder, name)) : undefined;
}

/**
 * Whether NVIDIA's driver lacks the node nvidia-uvm. On many desktops the first CUDA program after a boot creates it,
 * through a setuid helper.
 */
export function lacksUvmNode({ nodes }: { readonly nodes: readonly string[] }): boolean {
  const names = nodes.map((node) => basename(node));
  return names.includes('nvidiactl') && !names.includes('nvidia-uvm');
}
