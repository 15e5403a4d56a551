/** Names the kinds of steps in an encode. A runner decides where a step runs by its kind, never by its arguments. */
import type { StreamingFfprobe } from '../packets.js';
import type { StepEnd } from './disk.js';

/**
 * - `scan` reads an audio track for a preset's plan, and writes nothing.
 * - `cut` copies the packets of one chunk, for another host.
 * - `audio` encodes all audio, once.
 * - `cover` extracts cover art for the join.
 * - `join` writes the output.
 */
export type StepKind = 'scan' | 'cut' | 'audio' | 'cover' | 'join';

/** ffmpeg and ffprobe on the host that has the input. */
export interface Programs {
  readonly ffprobe: StreamingFfprobe;
  ffmpeg(kind: StepKind, argv: readonly string[], signal: AbortSignal | undefined): Promise<StepEnd>;
}
