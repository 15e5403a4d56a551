/** Builds sandboxes by name for tests, and runs commands in them. */
import { requires } from '@reelhost/fixtures/harness';
import { runChild } from '@reelhost/session-ops/process/child';
import { childEnvironment } from '@reelhost/session-ops/process/child-environment';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { openFontSet } from '../fonts.js';
import { findPrograms } from '../probe/programs.js';
import type { Sandbox, SandboxCommand, WrappedCommand } from './sandbox.js';
import { candidates, type SelectionParts } from './select.js';

const nextMarker = markerSequence(ownerMarker());
const landlockPath = process.env['REELHOST_LANDLOCK_PATH'];
if (landlockPath) process.env['REELHOST_SANDBOX_PATH'] = landlockPath;

/** The two sandboxes that hosts normally use, and whether this host has what each needs. */
export const MAIN_SANDBOXES: [string, boolean][] = [
  ['bubblewrap', requires('bubblewrap')],
  ['landlock with a call filter', requires('landlock')],
];

export async function selectionParts(scratch: string): Promise<SelectionParts> {
  const { ffmpeg } = await findPrograms({ variables: process.env, nextMarker });
  const { home, folder, fontconfigFile } = await openFontSet(scratch);
  const environment = childEnvironment({ home, temporary: home, fontconfigFile });
  return {
    ffmpeg,
    environment,
    scratch,
    readable: { paths: [folder, fontconfigFile] },
    nextMarker,
    note: () => undefined,
  };
}

/** Builds a sandbox without running its self-test. @throws the reason why it cannot be built */
export async function makeSandbox(name: string, parts: SelectionParts): Promise<Sandbox> {
  const made = await candidates(parts)
    .find((each) => each.name === name)
    ?.make();
  if (typeof made !== 'object') throw new Error(`${name}: ${made}`);
  return made;
}

export async function runWrapped(
  command: WrappedCommand,
  cwd: string,
): Promise<{ exitCode: number; out: string; log: string }> {
  const out: Buffer[] = [];
  const log: Buffer[] = [];
  const outcome = await runChild({
    ...command,
    env: command.environment,
    cwd,
    marker: nextMarker(),
    timeoutMs: 60_000,
    onStdout: (chunk) => out.push(chunk),
    onStderr: (chunk) => log.push(chunk),
  });
  return { exitCode: outcome.kind === 'ended' ? outcome.exitCode : -1, out: out.join(''), log: log.join('') };
}

/** Returns a copy of the sandbox that exposes these GPU devices to its commands by default. */
export function withDevices(sandbox: Sandbox, devices: SandboxCommand['devices']): Sandbox {
  return { ...sandbox, wrap: (command) => sandbox.wrap({ devices, ...command }) };
}
