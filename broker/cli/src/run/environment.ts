/** Finds the ffmpeg that the user's shell would run. */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';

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
