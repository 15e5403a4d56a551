/** Inspects what a job takes over from the user's shell: its arguments, and the choice of ffmpeg. */
import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';

/** Whether an argument is not UTF-8. Node replaces such bytes, so a job would get another name than the one typed. */
export function hasUndecodedArgument(): boolean {
  return existsSync('/proc/self/cmdline') && !isUtf8(readFileSync('/proc/self/cmdline'));
}

/** The ffmpeg that the user means: the typed path, else REELHOST_FFMPEG, else the one on PATH. */
export function meantFfmpeg(first: string): string | undefined {
  const onPath = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'ffmpeg'));
  const candidates = [first.endsWith('/ffmpeg') ? first : '', process.env['REELHOST_FFMPEG'] ?? '', ...onPath];
  const found = candidates.find((path) => existsSync(path));
  if (found === undefined) return undefined;
  // Keep the unresolved path of a package manager's shim, which links to the manager and needs the name `ffmpeg`.
  const real = realpathSync(found);
  return basename(real).includes('ffmpeg') ? real : resolve(found);
}
