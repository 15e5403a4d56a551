/** Suggests what the owner can do about a GPU whose device nodes are missing or inaccessible. */
import { accessSync, constants, existsSync } from 'node:fs';
import { lacksUvmNode, MISSING_UVM } from '@reelhost/session-ops/sandbox/nvidia-devices';
import type { GpuKind } from '../core/gpu.js';
import type { ShownDevices } from '../sandbox/sandbox.js';

/** Returns advice about a missing or inaccessible device node, or undefined if the nodes are not the problem. */
export function nodeAdvice(kind: GpuKind, devices: ShownDevices | undefined): string | undefined {
  if (devices === undefined) {
    const lacksVgem = kind === 'vaapi' && existsSync('/dev/dxg') && !existsSync('/dev/dri');
    return lacksVgem ? 'VAAPI under WSL 2 needs a render node: run "sudo modprobe vgem"' : undefined;
  }
  if (lacksUvmNode(devices)) return MISSING_UVM;
  const closed = devices.nodes.find((node) => !mayOpen(node));
  return closed && `this user may not open ${closed}: join its group, usually render or video, and log in again`;
}

function mayOpen(node: string): boolean {
  try {
    accessSync(node, constants.R_OK | constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
