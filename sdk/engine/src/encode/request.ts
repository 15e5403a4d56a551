/** Defines the arguments and the result of `engine.encode`. */
import type { Notice } from '@reelhost/media';
import type { GroupOptions } from './job-group.js';
import type { LocalTools } from './local-tools.js';

/** A preset of `reelhost run`. It replaces an existing output. */
export interface PresetRequest {
  readonly preset: string;
  readonly input: string;
  readonly output: string;
  readonly allowDamaged?: boolean;
}

/** A preset, or an ffmpeg command with local paths. A command needs `-y` to replace an output. */
export type EncodeRequest = PresetRequest | { readonly argv: readonly string[] };

export const TRANSFER_STAGES = ['upload', 'stage', 'publish', 'download'] as const;

export interface EncodeProgress {
  /** The finished share of the encode, from 0 to 1. */
  readonly share: number;
  readonly finished: number;
  /** The number of chunks, which is 1 for an encode in one piece. */
  readonly chunks: number;
  /**
   * The runner's progress text, which says how much ffmpeg has written. It is set only while the output's length is
   * unknown, in which case `share` stays 0.
   */
  readonly detail?: string;
  /** The current transfer of an encode in one piece. The encode's `share` does not change during a transfer. */
  readonly transfer?: {
    /**
     * An input goes to the store (`upload`) and then to the runner (`stage`). An output goes to the store (`publish`)
     * and then to its local path (`download`).
     */
    readonly stage: (typeof TRANSFER_STAGES)[number];
    /** The transferred share of this file, from 0 to 1. It starts over if the transfer does. */
    readonly share: number;
  };
}

/** The options of `engine.encode`, all of which have defaults. */
export interface EncodeOptions extends GroupOptions {
  /**
   * The length of a chunk in seconds, at least 1. Default: 60 for a preset whose output is a video of over ten minutes,
   * otherwise `'off'`.
   */
  readonly chunkSec?: number | 'off' | undefined;
  /**
   * A folder that lets an interrupted encode resume when the same call is repeated. Until the output is complete, it
   * holds the finished chunks or, for an encode in one piece, the keys of the outputs in the store.
   */
  readonly workDir?: string;
  /**
   * Keeps the chunks after a success too, for a caller that has yet to deliver the output. That caller must remove
   * `workDir`.
   */
  readonly keepChunks?: boolean;
  /** The local ffmpeg and ffprobe, which only chunks need. Default: `localTools({ cwd })`. */
  readonly tools?: LocalTools;
  /** Receives an output's path, and returns the path to write to instead. An existing file there is replaced. */
  readonly placeOutput?: (path: string) => string;
  readonly onProgress?: (progress: EncodeProgress) => void;
  /** Receives the reason why no job of the encode can run, and undefined when that reason has gone. */
  readonly onWaiting?: (why: string | undefined) => void;
  /** Receives the reason at once when the encode falls back to one piece. */
  readonly onFallback?: (why: string) => void;
}

export interface EncodeResult {
  /** Absolute paths. */
  readonly outputs: readonly string[];
  readonly notices: readonly Notice[];
  /** The end of ffmpeg's log, for a command in one piece. */
  readonly log: string;
  /** The number of chunks, which is 1 for an encode in one piece. */
  readonly chunks: number;
  /** Why the encode ran in one piece, although chunks were wanted. */
  readonly fallback?: string;
}
