/** The arguments and the result of `engine.encode`. */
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
  /** From 0 to 1. */
  readonly share: number;
  readonly finished: number;
  /** 1 for an encode in one piece. */
  readonly chunks: number;
  /** Only while the length of the output is unknown, so that `share` stays 0: what ffmpeg has written so far. */
  readonly detail?: string;
  /** Only while a file of an encode in one piece travels, during which `share` stands still. */
  readonly transfer?: {
    /** An input takes `upload` to the store and `stage` to the runner. An output takes `publish` and `download`. */
    readonly stage: (typeof TRANSFER_STAGES)[number];
    /** Of this file, from 0 to 1. It starts over if the transfer does. */
    readonly share: number;
  };
}

/** All have defaults. */
export interface EncodeOptions extends GroupOptions {
  /** The length of a chunk, from 1. Default: 60 for a preset that plans over ten minutes of video, otherwise `'off'`. */
  readonly chunkSec?: number | 'off' | undefined;
  /** Finished chunks, or the keys of an unchunked output, stay here until it is complete, so that the same call resumes. */
  readonly workDir?: string;
  /** Keeps them after a success too, for a caller that has yet to deliver the output. It then removes `workDir`. */
  readonly keepChunks?: boolean;
  /** Only chunks need them. Default: `localTools({ cwd })`. */
  readonly tools?: LocalTools;
  /** Redirects an output. Whatever is at the returned path is replaced. */
  readonly placeOutput?: (path: string) => string;
  readonly onProgress?: (progress: EncodeProgress) => void;
  /** Hears why no job of the encode can run, and undefined when one does again. */
  readonly onWaiting?: (why: string | undefined) => void;
  /** Hears at once why the encode runs in one piece. */
  readonly onFallback?: (why: string) => void;
}

export interface EncodeResult {
  /** Absolute paths. */
  readonly outputs: readonly string[];
  readonly notices: readonly Notice[];
  /** The end of ffmpeg's log, for a command in one piece. */
  readonly log: string;
  /** 1 for an encode in one piece. */
  readonly chunks: number;
  /** Why it ran in one piece, although chunks were wanted. */
  readonly fallback?: string;
}
