/** Decides whether the encoders of an argv may use the graphics processor, and by which devices. */
import { TaskError } from '@reelhost/sdk';
import type { CommandModel } from '../core/argv/model.js';
import { type GpuSettings, gpuKindsOf } from '../core/gpu.js';
import { gpuDevices } from '../probe/gpu-devices.js';
import type { ShownDevices } from '../sandbox/sandbox.js';

/** The devices for one argv. The node for VAAPI must stand in its words. */
export type GpuAccess = ShownDevices & { readonly vaapiDevice: string | undefined };

/**
 * Undefined for an argv whose encoders run on the processor. @throws TaskError argv_not_allowed when the owner has not
 * opened the graphics processor for it, or there is none
 */
export function devicesFor(model: CommandModel, gpu: GpuSettings, isLocal: boolean): GpuAccess | undefined {
  const kinds = gpuKindsOf(model);
  if (kinds.length === 0) return undefined;
  if (gpu.for === 'off' || (gpu.for === 'local' && !isLocal)) {
    const cure = isLocal ? 'set gpu = "local" in [[executor]], or use an encoder such as libx264' : 'use libx264';
    throw refusal('gpu.off', `this host does not encode on its GPU for this job; ${cure}`);
  }
  const shown = kinds.map((kind) => {
    const devices = gpuDevices(kind, gpu.device);
    if (devices === undefined) throw refusal('gpu.missing', `this host has no device for ${kind}; use libx264`);
    return devices;
  });
  const vaapi = shown[kinds.indexOf('vaapi')]?.nodes[0];
  return {
    nodes: [...new Set(shown.flatMap(({ nodes }) => nodes))],
    reads: [...new Set(shown.flatMap(({ reads }) => reads))],
    links: shown
      .flatMap(({ links }) => links)
      .filter(({ path }, at, all) => all.findIndex((each) => each.path === path) === at),
    vaapiDevice: vaapi,
  };
}

function refusal(rule: string, message: string): TaskError {
  return new TaskError('argv_not_allowed', message, { details: { rule } });
}
