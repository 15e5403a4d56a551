/** What `reelhost doctor` says about GPU encoders: which work, and whether the sandbox is why one does not. */
import { type CheckResult, pass, skip, warn } from '@reelhost/daemon/host-check';
import { readOptions, SESSION_OPTIONS, UsageError } from '@reelhost/session-ops/options';
import { GPU_KINDS, type GpuSettings, gpuKindOf } from './core/gpu.js';
import { OPTIONS } from './options.js';
import { trialEncoders } from './probe/capabilities.js';
import { nodeAdvice } from './probe/gpu-advice.js';
import { gpuDevices } from './probe/gpu-devices.js';
import { blockedAdvice, blockedText, diagnoseEncoder, type EncoderState } from './probe/gpu-diagnosis.js';
import type { Toolchain } from './toolchain.js';

/** `args` are the executor's. A GPU is optional, so only one that the sandbox blocks is a warning. */
export async function checkGpu(
  toolchain: Toolchain,
  args: readonly string[],
  nextMarker: () => string,
): Promise<CheckResult[]> {
  const { programs, capabilities, sandbox, environment, home } = toolchain;
  const gpu = gpuSettingsOf(args);
  const question = { ffmpeg: programs.ffmpeg, sandbox, environment, folder: home, nextMarker, gpu };
  if (gpu.for === 'off') return [skip('gpu', 'off; gpu = "local" in [[executor]] enables it')];
  const states = new Map<string, EncoderState>();
  for (const encoder of trialEncoders(capabilities.encoders))
    states.set(encoder, await diagnoseEncoder(question, encoder));
  const working = [...states].filter(([, { kind }]) => kind === 'works').map(([encoder]) => encoder);
  const checks = [
    working.length > 0
      ? pass('gpu', `a test frame encodes with ${working.join(', ')}`)
      : skip('gpu', 'found no GPU that this ffmpeg can encode on'),
  ];
  for (const [reason, encoders] of byReason(states, 'blocked'))
    checks.push(warn('gpu_sandbox', blockedText(encoders, sandbox.name, reason), blockedAdvice(sandbox.name)));
  for (const [reason, encoders] of byReason(states, 'broken'))
    checks.push(skip('gpu_driver', `${encoders}: a test frame fails even without a sandbox, with "${reason}"`));
  const unusable = GPU_KINDS.filter((kind) => !working.some((encoder) => gpuKindOf(encoder) === kind));
  for (const advice of new Set(unusable.map((kind) => nodeAdvice(kind, gpuDevices(kind, gpu.device)))))
    if (advice !== undefined) checks.push(skip('gpu_device', advice));
  return checks;
}

/** The check of the configuration reports bad arguments. */
function gpuSettingsOf(args: readonly string[]): GpuSettings {
  try {
    const options = readOptions({ ...SESSION_OPTIONS, ...OPTIONS }, args);
    if (typeof options === 'object') return { for: options.gpu, device: options['gpu-device'] };
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  return { for: 'off', device: undefined };
}

/** For each reason, the encoders that fail with it. */
function byReason(states: ReadonlyMap<string, EncoderState>, kind: 'blocked' | 'broken'): Map<string, string> {
  const groups = new Map<string, string>();
  for (const [encoder, state] of states) {
    if (state.kind !== kind) continue;
    const earlier = groups.get(state.reason);
    groups.set(state.reason, earlier === undefined ? encoder : `${earlier}, ${encoder}`);
  }
  return groups;
}
