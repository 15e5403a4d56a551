/**
 * Chooses the sandbox when ffmpeg or ffprobe may be behind a wrapper script or a shim. If a wrapper is bypassed, each
 * command gets the arguments and variables that the wrapper would have added.
 */
import { existsSync } from 'node:fs';
import { type Programs, probeOutput, type Wrapper } from '../probe/programs.js';
import { libraryFolders } from '../probe/wrapper.js';
import { noSandbox, type Sandbox } from './sandbox.js';
import { SandboxMissing, type SelectionParts, selectSandbox } from './select.js';

/** What to do about a wrapper that keeps ffmpeg out of the sandbox. */
export const WRAPPER_ADVICE = 'set REELHOST_FFMPEG and REELHOST_FFPROBE to the real programs';

export interface SandboxChoice {
  readonly sandbox: Sandbox;
  /** A sentence that says why a wrapper cannot start in the sandbox. Undefined if there is no such problem. */
  readonly obstacle?: string;
}

/** @throws SandboxMissing when `required` cannot be met */
export async function chooseSandbox(
  mode: 'auto' | 'required' | 'off',
  programs: Programs,
  parts: SelectionParts,
): Promise<SandboxChoice> {
  const wrappers = Object.values(programs.wrappers ?? {}).filter((wrapper) => wrapper !== undefined);
  if (wrappers.length === 0) return { sandbox: await selectSandbox(mode, parts) };
  const kept = mode === 'off' ? [] : wrappers.filter(({ obstacle }) => obstacle !== undefined);
  const tested = {
    ...parts,
    environment: { ...parts.environment, ...programs.wrappers?.ffmpeg?.variables },
    readable: {
      paths: [...parts.readable.paths, ...wrappers.flatMap(libraryFolders).filter((path) => existsSync(path))],
    },
  };
  const sandbox = withAdditions(await selectSandbox(kept.length > 0 ? 'auto' : mode, tested), wrappers);
  // If a wrapper cannot be bypassed, test whether it starts in the sandbox. A script does if the sandbox exposes its
  // shell, as it does for a shell in the Nix store.
  for (const { program, obstacle } of kept) {
    if (sandbox.name !== 'none' && (await startsIn(sandbox, program, parts))) continue;
    const reason = `${obstacle}, and cannot run in a sandbox`;
    // Give up the sandbox only if ffmpeg has a wrapper. If only ffprobe has one, ffmpeg stays in the sandbox.
    const chosen = programs.wrappers?.ffmpeg === undefined ? sandbox : withAdditions(noSandbox, wrappers);
    if (mode === 'required' && chosen.name === 'none')
      throw new SandboxMissing(`a sandbox is required, but ${reason}: ${WRAPPER_ADVICE}`);
    return { sandbox: chosen, obstacle: reason };
  }
  return { sandbox };
}

export function withAdditions(sandbox: Sandbox, wrappers: readonly Wrapper[]): Sandbox {
  return {
    ...sandbox,
    ...(sandbox !== noSandbox && { outside: withAdditions(noSandbox, wrappers) }),
    wrap(command) {
      const wrapper = wrappers.find(({ program }) => program === command.program);
      const argv = [...(wrapper?.argv ?? []), ...command.argv];
      return sandbox.wrap({ ...command, argv, environment: { ...command.environment, ...wrapper?.variables } });
    },
  };
}

async function startsIn(sandbox: Sandbox, program: string, parts: SelectionParts): Promise<boolean> {
  const { environment, scratch, nextMarker } = parts;
  const command = sandbox.wrap({ program, argv: ['-version'], sessionDir: scratch, environment });
  const more = { marker: nextMarker(), environment: command.environment, inputs: command.inputs, cwd: scratch };
  return (await probeOutput(command.program, command.argv, more).catch(() => undefined)) !== undefined;
}
