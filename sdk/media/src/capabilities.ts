/** What one ffmpeg build can do. An empty or absent list means unknown, and then everything counts as present. */
export interface Capabilities {
  /** The word after "ffmpeg version". */
  readonly version: string;
  readonly encoders: readonly string[];
  readonly filters: readonly string[];
  /** Codec names, as ffprobe prints them. */
  readonly decoders?: readonly string[];
}

/** The first git revision that is sure to know `-fps_mode`. */
const REVISION_OF_5_1 = 107_500;

/** Whether a list of {@link Capabilities} has all these names. */
export function offers(list: readonly string[] | undefined, ...names: string[]): boolean {
  return list === undefined || list.length === 0 || names.every((name) => list.includes(name));
}

/** `-fps_mode` replaced `-vsync` in 5.1. */
export function frameSyncOption({ version }: Capabilities): string {
  const [, major, minor] = /^n?(\d+)\.(\d+)/.exec(version) ?? [];
  const revision = Number(/^N-(\d+)/.exec(version)?.[1]);
  return Number(major) * 100 + Number(minor) < 501 || revision < REVISION_OF_5_1 ? '-vsync' : '-fps_mode';
}
