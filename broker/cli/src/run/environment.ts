/** Inspects what a job takes over from the user's shell: its arguments, and the choice of ffmpeg. */
import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';

/**
 * Whether any argument of this process is not valid UTF-8. Node replaces the invalid bytes, so a job would get a
 * different file name from the one that the user typed.
 */
export function hasUndecodedArgument(): boolean {
  return existsSync('/proc/self/cmdline') && !isUtf8(readFileSync('/proc/self/cmdline'));
}

/** The ffmpeg that the user means: the typed path, else REELHOST_FFMPEG, else the one on PATH. */
export function meantFfmpeg(first: string): string | undefined {
  const onPath = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'ffmpeg'));
  const candidates = [first.endsWith('/ffmpeg') ? first : '', process.env['REELHOST_FFMPEG'] ?? '', ...onPath];
  const found = candidates.find((path) => existsSync(path));
  if (found === undefined) return undefined;
  // Resolve symbolic links, unless the target's name lacks `ffmpeg`. Such a link is a package manager's shim: it points
  // to the manager, which runs ffmpeg only if it is called by that name.
  const real = realpathSync(found);
  return basename(real).includes('ffmpeg') ? real : resolve(found);
}
