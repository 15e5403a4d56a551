/**
 * Finds what jobs run with on this host: ffmpeg, its capabilities, the fonts and the sandbox. Both the executor and
 * `doctor` use it.
 */

import { childEnvironment } from '@reelhost/session-ops/process/child-environment';
import type { GpuSettings } from './core/gpu.js';
import { openFontSet } from './fonts.js';
import { sandboxAdvice } from './probe/advice.js';
import { type Capabilities, probeCapabilities } from './probe/capabilities.js';
import { findPrograms, type ProgramSearch, type Programs } from './probe/programs.js';
import type { Sandbox } from './sandbox/sandbox.js';
import { TIMEOUT_ADVICE } from './sandbox/select.js';
import { TIMED_OUT } from './sandbox/self-test.js';
import { chooseSandbox, WRAPPER_ADVICE } from './sandbox/wrapped-sandbox.js';

export interface Toolchain {
  readonly programs: Programs;
  readonly capabilities: Capabilities;
  readonly sandbox: Sandbox;
  readonly environment: Readonly<Record<string, string>>;
  /** A private folder that stands in for a session in probes. */
  readonly home: string;
  /** The mechanisms that were preferred to `sandbox`, and why each failed. */
  readonly unusableSandboxes: readonly { mechanism: string; reason: string }[];
  /**
   * A sentence that says why a wrapper script or a shim cannot start in the sandbox. Undefined if there is no such
   * problem.
   */
  readonly wrapperObstacle?: string | undefined;
  readonly unusableEncoders: readonly { encoder: string; reason: string }[];
}

export interface ToolchainRequest extends ProgramSearch {
  /** A private folder for the files that every job needs. */
  scratch: string;
  mode: 'auto' | 'required' | 'off';
  gpu: GpuSettings;
  /** The maximum number of processes and threads of one program. */
  processes?: number;
}

/** @throws ProgramsMissing, SandboxMissing */
export async function openToolchain(request: ToolchainRequest): Promise<Toolchain> {
  const programs = await findPrograms(request);
  const { folder, home, fontconfigFile } = await openFontSet(request.scratch);
  const environment = childEnvironment({ home, temporary: home, fontconfigFile });
  const parts = { ...request, ffmpeg: programs.ffmpeg, environment };
  // Skip the probe cache if a wrapper adds libraries or options, because these can change a probe's result.
  const { argv = [], variables = {} } = programs.wrappers?.ffmpeg ?? {};
  if (argv.length + Object.keys(variables).length > 0) delete parts.memory;
  const unusableSandboxes: Toolchain['unusableSandboxes'][number][] = [];
  const { sandbox, obstacle: wrapperObstacle } = await chooseSandbox(request.mode, programs, {
    ...parts,
    readable: { paths: [folder, fontconfigFile] },
    note: (mechanism, reason) => unusableSandboxes.push({ mechanism, reason }),
  });
  const unusableEncoders: Toolchain['unusableEncoders'][number][] = [];
  const capabilities = await probeCapabilities({
    ...parts,
    sandbox,
    folder: home,
    note: (encoder, reason) => unusableEncoders.push({ encoder, reason }),
  });
  request.memory?.save();
  return { programs, capabilities, sandbox, environment, home, unusableSandboxes, wrapperObstacle, unusableEncoders };
}

/** Returns why each preferred sandbox was not chosen. If a wrapper is the blocker, that reason comes first. */
export function sandboxReasons({ programs, unusableSandboxes, wrapperObstacle }: Toolchain): string[] {
  const reasons = unusableSandboxes.map(({ mechanism, reason }) => `${mechanism}: ${reason}`);
  if (wrapperObstacle === undefined) return reasons;
  // If a sandbox's error names ffmpeg's path, report only the wrapper. That sandbox works, and its misleading error "No
  // such file" means that the wrapper script's shell is missing inside it.
  const isOnlyCause = reasons.some((reason) => reason.includes(programs.ffmpeg));
  return isOnlyCause ? [wrapperObstacle] : [wrapperObstacle, ...reasons];
}

/** How to get a sandbox, or a better one. */
export function sandboxFix(toolchain: Toolchain): string {
  if (hasSelfTestTimedOut(toolchain)) return TIMEOUT_ADVICE;
  return toolchain.wrapperObstacle === undefined ? sandboxAdvice() : WRAPPER_ADVICE;
}

/** Whether a sandbox's self-test timed out. If the host was only busy, a later search may find a better sandbox. */
export function hasSelfTestTimedOut({ unusableSandboxes }: Toolchain): boolean {
  return unusableSandboxes.some(({ reason }) => reason === TIMED_OUT);
}
