/** Builds the error for a host that did not start, or that cannot run ffmpeg. */

import { textOf } from '../../core/json-fields.js';
import type { LoggedEvent } from '../../core/log-format.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { readHostLog } from '../state-dir/host-log.js';
import { LEVELS, readLine } from '../state-dir/log-line.js';
import { otherMachineHint, type UpPartStatus } from '../state-dir/status-file.js';
import type { FfmpegFault } from './ffmpeg-fault.js';

/** Explains why the running host takes no encode, and what to do about it. */
export async function whyNoFfmpeg(
  stateDir: string,
  fault: FfmpegFault | undefined,
  executor: UpPartStatus | undefined,
): Promise<CommandError> {
  if (fault !== undefined)
    return new CommandError(ExitCode.unhealthy, `${fault.message}\n${fault.fix ?? 'see "reelhost doctor"'}`);
  if (executor !== undefined) return notStarted(stateDir, executor.lastError);
  const message = 'the running host has no ffmpeg executor; add [[executor]] name = "ffmpeg" to its configuration';
  return new CommandError(ExitCode.unhealthy, message);
}

/**
 * Builds the error for a failed start. Unless the reason is `known`, it is read from the host's log, as the last error
 * of a component or of `reelhost up` itself.
 */
export async function notStarted(stateDir: string, known: string | null = null): Promise<CommandError> {
  let reason = known;
  if (known === null)
    for await (const line of readHostLog(stateDir)) reason = reasonAfter(reason, readLine(line ?? ''));
  return new CommandError(
    ExitCode.unhealthy,
    `the host cannot start: ${reason ?? 'see "reelhost logs"'}\n"reelhost doctor" suggests a fix${otherMachineHint(stateDir)}`,
  );
}

function reasonAfter(known: string | null, { event, level, reason }: LoggedEvent): string | null {
  if (event === 'up.starts') return null;
  // Prefer the component's own error, because `reelhost up` knows only its exit code.
  if (event === 'up.part_given_up') return known ?? textOf(reason);
  return (level >= LEVELS.error ? textOf(reason) : null) ?? known;
}
