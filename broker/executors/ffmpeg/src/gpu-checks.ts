/** Checks for `reelhost doctor` which GPU encoders work, and whether the sandbox is why the others fail. */

import { passedVariables } from '@reelhost/daemon/encodes/run-variables';
import { type CheckResult, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { GPU_KINDS, type GpuSettings, gpuKindOf } from './core/gpu.js';
import { type CapabilityQuestion, trialEncoders, tryEncoder, unconfined } from './probe/capabilities.js';
import { nodeAdvice } from './probe/gpu-advice.js';
import { gpuDevices } from './probe/gpu-devices.js';
import { blockedAdvice, blockedText, diagnoseEncoder, type EncoderState } from './probe/gpu-diagnosis.js';
import type { Toolchain } from './toolchain.js';

/**
 * The state of one encoder. `unchecked` means that it works only with `run --unchecked`, which uses no sandbox and
 * passes on more of the shell's environment variables.
 */
type Finding = EncoderState | { kind: 'unchecked'; reason: string };

/**
 * Tries the GPU encoders with the variables that `run` would pass from this shell. A GPU is optional, so a failure is a
 * warning only if the encoder works without the sandbox or with `--unchecked`.
 */
export async function checkGpu(
  toolchain: Toolchain,
  gpu: GpuSettings,
  nextMarker: () => string,
): Promise<CheckResult[]> {
  const { programs, capabilities, sandbox, environment, home } = toolchain;
  const userVariables = passedVariables(false);
  const question = { ffmpeg: programs.ffmpeg, sandbox, environment, folder: home, nextMarker, gpu, userVariables };
  if (gpu.for === 'off') return [skip('gpu', 'off; gpu = "local" in [[executor]] enables it')];
  const states = new Map<string, Finding>();
  for (const encoder of trialEncoders(capabilities.encoders)) states.set(encoder, await examine(question, encoder));
  const working = [...states].filter(([, { kind }]) => kind === 'works').map(([encoder]) => encoder);
  const checks = [
    working.length > 0
      ? pass('gpu', `a test frame encodes with ${working.join(', ')}`)
      : skip('gpu', 'found no GPU that this ffmpeg can encode on'),
  ];
  for (const [reason, encoders] of byReason(states, 'blocked'))
    checks.push(warn('gpu_sandbox', blockedText(encoders, sandbox.name, reason), blockedAdvice(sandbox.name)));
  for (const [reason, encoders] of byReason(states, 'unchecked')) {
    const message = `${encoders}: a test frame needs a variable of this shell that a job does not get, such as a library path; without it: "${reason}"`;
    checks.push(
      warn(
        'gpu_driver',
        message,
        'only "reelhost run --unchecked" passes it on; use that for commands and media that you trust',
      ),
    );
  }
  for (const [reason, encoders] of byReason(states, 'broken'))
    checks.push(skip('gpu_driver', `${encoders}: a test frame fails even without a sandbox, with "${reason}"`));
  if (gpu.for === 'all' && working.length > 0 && userVariables['LIBVA_DRIVER_NAME'] !== undefined)
    checks.push(
      skip(
        'gpu_driver',
        "the test had LIBVA_DRIVER_NAME from this shell; a gateway's jobs get it only from a wrapper script",
      ),
    );
  const unusable = GPU_KINDS.filter((kind) => !working.some((encoder) => gpuKindOf(encoder) === kind));
  for (const advice of new Set(unusable.map((kind) => nodeAdvice(kind, gpuDevices(kind, gpu.device)))))
    if (advice !== undefined) checks.push(skip('gpu_device', advice));
  return checks;
}

async function examine(question: CapabilityQuestion, encoder: string): Promise<Finding> {
  const state = await diagnoseEncoder(question, encoder);
  if (state.kind !== 'broken') return state;
  const answer = await tryEncoder({ ...unconfined(question), userVariables: passedVariables(true) }, encoder);
  return answer?.kind === 'printed' ? { kind: 'unchecked', reason: state.reason } : state;
}

/** Groups the encoders in the state `kind` by the reason of their failure. */
function byReason(states: ReadonlyMap<string, Finding>, kind: 'blocked' | 'broken' | 'unchecked'): Map<string, string> {
  const groups = new Map<string, string>();
  for (const [encoder, state] of states) {
    if (state.kind !== kind) continue;
    const earlier = groups.get(state.reason);
    groups.set(state.reason, earlier === undefined ? encoder : `${earlier}, ${encoder}`);
  }
  return groups;
}
