/** Defines the steps and tracks from which a plan is assembled. */
import type { Notice } from '../notice.js';
import { describe, type Stream } from '../probe/streams.js';

/** The filters, options and notices that one planning decision adds. */
export interface Step {
  readonly filters?: readonly string[];
  readonly options?: readonly string[];
  readonly notices?: readonly Notice[];
}

/** A stream of the output. */
export interface Track {
  readonly source: Stream;
  /** The output's codec, as ffprobe will name it. */
  readonly codec: string;
  /** The track's options, without dash and stream specifier: `{ c: 'copy' }`. */
  readonly options: Readonly<Record<string, string>>;
  readonly notices: readonly Notice[];
}

/** The family of the output's container. The user may choose another extension than the preset's. */
export type Container = 'matroska' | 'mp4' | 'other';

/** A track that is not re-encoded. */
export function copied(source: Stream): Track {
  return { source, codec: source.codec_name ?? '', options: { c: 'copy' }, notices: [] };
}

/** The notice for a track that changes. */
export function converted(source: Stream, how: string): Notice {
  return { code: 'track_converted', message: `${describe(source)} is ${how}` };
}
