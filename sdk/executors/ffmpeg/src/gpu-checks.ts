/** What `reelhost doctor` says about GPU encoders: which work, and whether the sandbox is why one does not. */
import { type CheckResult, pass, skip, warn } from '@reelhost/daemon/host-check';
import { GPU_KINDS, type GpuSettings, gpuKindOf } from './core/gpu.js';
import { trialEncoders } from './probe/capabilities.js';
import { nodeAdvice } from './probe/gpu-advice.js';
import { gpuDevices } from './probe/gpu-devices.js';
import { blockedAdvice, blockedText, diagnoseEncoder, type EncoderState } from './probe/gpu-diagnosis.js';
import type { Toolchain } from './toolchain.js';

/** A GPU is optional, so only one that the sandbox blocks is a warning. */
export async function checkGpu(
  toolchain: Toolchain,
  gpu: GpuSettings,
  nextMarker: () => string,
): Promise<CheckResult[]> {
  const { programs, capabilities, sandbox, environment, home } = toolchain;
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
