/** Decides whether the encoders of an argv may use the GPU and by which devices, and explains their failures. */
import { tmpdir } from 'node:os';
import { TaskError } from '@reelhost/sdk';
import type { CommandModel } from '../core/argv/model.js';
import { type GpuSettings, gpuEncodersOf, gpuKindOf, gpuKindsOf, softwareEncoderFor } from '../core/gpu.js';
import { nodeAdvice } from '../probe/gpu-advice.js';
import { gpuDevices } from '../probe/gpu-devices.js';
import { blockedAdvice, blockedText, diagnoseEncoder } from '../probe/gpu-diagnosis.js';
import type { ShownDevices } from '../sandbox/sandbox.js';
import type { MediaServices } from './services.js';

const PATH_ADVICE =
  'if its driver needs LD_LIBRARY_PATH or LIBVA_DRIVERS_PATH, only "reelhost run --unchecked" passes them on';

/** The GPU devices that one command may use. `vaapiDevice` and `qsvDevice` are the nodes to add to its argv. */
export type GpuAccess = ShownDevices & Readonly<Record<'vaapiDevice' | 'qsvDevice', string | undefined>>;

/**
 * Returns the devices that an argv needs, or undefined if it has no GPU encoder.
 * @throws TaskError argv_not_allowed if the owner has not allowed this job to use the GPU, or if there is none
 */
export function devicesFor(model: CommandModel, gpu: GpuSettings, isLocal: boolean): GpuAccess | undefined {
  const kinds = gpuKindsOf(model);
  if (kinds.length === 0) return undefined;
  const instead = `use ${softwareEncoderFor(gpuEncodersOf(model)[0] ?? '')}`;
  if (gpu.for === 'off' || (gpu.for === 'local' && !isLocal)) {
    const hint = isLocal ? `set gpu = "local" in [[executor]], or ${instead}` : instead;
    throw refusal('gpu.off', `this host does not encode on its GPU for this job; ${hint}`);
  }
  const shown = kinds.map((kind) => {
    const devices = gpuDevices(kind, gpu.device);
    if (devices !== undefined) return devices;
    const advice = isLocal ? nodeAdvice(kind, devices) : undefined;
    throw refusal('gpu.missing', `this host has no device for ${kind}; ${advice ?? instead}`);
  });
  const links = new Map(shown.flatMap((each) => each.links).map((link) => [link.path, link]));
  return {
    nodes: [...new Set(shown.flatMap(({ nodes }) => nodes))],
    reads: [...new Set(shown.flatMap(({ reads }) => reads))],
    links: [...links.values()],
    lists: [...new Set(shown.flatMap(({ lists = [] }) => lists))],
    calls: [...new Set(shown.flatMap(({ calls = [] }) => calls))],
    variables: Object.assign({}, ...shown.map(({ variables }) => variables)),
    vaapiDevice: shown[kinds.indexOf('vaapi')]?.nodes[0],
    qsvDevice: shown[kinds.indexOf('qsv')]?.nodes[0],
  };
}

/**
 * Tests the GPU encoders of a failed command, and returns advice if the sandbox or the host's setup makes one fail.
 * Returns undefined if the encoders work, or if there is nothing to add to ffmpeg's log.
 */
export async function gpuProblem(
  model: CommandModel,
  services: MediaServices,
  isLocal: boolean,
  userVariables?: Readonly<Record<string, string>>,
): Promise<string | undefined> {
  const { programs, capabilities, sandbox, environment, gpu } = services;
  const question = { ...services, ffmpeg: programs.ffmpeg, folder: environment['HOME'] ?? tmpdir(), userVariables };
  const named = gpuEncodersOf(model);
  // Take the names from ffmpeg's own list, so that no argument of the job reaches a trial outside the sandbox.
  for (const encoder of capabilities.encoders.filter((name) => named.includes(name))) {
    const state = await diagnoseEncoder(question, encoder);
    if (state.kind === 'blocked') {
      const advice = isLocal ? blockedAdvice(sandbox.name) : 'use libx264, or see "reelhost doctor" on the host';
      return `${blockedText(encoder, sandbox.name, state.reason)}; ${advice}`;
    }
    const kind = gpuKindOf(encoder);
    if (state.kind === 'broken' && isLocal && kind !== undefined)
      return nodeAdvice(kind, gpuDevices(kind, gpu.device)) ?? `${encoder} fails a test frame too; ${PATH_ADVICE}`;
  }
  return undefined;
}

function refusal(rule: string, message: string): TaskError {
  return new TaskError('argv_not_allowed', message, { details: { rule } });
}
