/**
 * Finds the outputs that ffmpeg refuses to replace without -y. It then writes nothing, but ffmpeg 9 still exits with 0.
 */
import { STREAM_OUTPUTS } from './local-policy.js';
import type { CommandModel } from './model.js';

/** The outputs that ffmpeg overwrites only with -y. It never asks about playlists, segments and statistics. */
export function guardedNames({ files }: CommandModel): string[] {
  return files
    .filter(
      ({ role, kind, name }) => role === 'output' && ['file', 'image'].includes(kind) && !STREAM_OUTPUTS.has(name),
    )
    .map(({ name }) => name);
}
