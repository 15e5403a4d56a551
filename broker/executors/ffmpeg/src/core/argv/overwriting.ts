/**
 * Finds the outputs that ffmpeg refuses to overwrite without -y. Callers check for these files themselves, because
 * ffmpeg 9 exits with 0 after such a refusal, although it has written nothing.
 */
import { STREAM_OUTPUTS } from './local-policy.js';
import type { CommandModel } from './model.js';

/** Returns the outputs that ffmpeg overwrites only with -y. It always overwrites playlists, segments and statistics. */
export function guardedNames({ files }: CommandModel): string[] {
  return files
    .filter(
      ({ role, kind, name }) => role === 'output' && ['file', 'image'].includes(kind) && !STREAM_OUTPUTS.has(name),
    )
    .map(({ name }) => name);
}
