/** What one ffmpeg build can do. An empty or absent list means unknown, and then everything counts as present. */
export interface Capabilities {
  /** The word after "ffmpeg version". */
  readonly version: string;
  readonly encoders: readonly string[];
  readonly filters: readonly string[];
  /** Codec names, as ffprobe prints them. */
  readonly decoders?: readonly string[];
}

/** The first git revisions that are sure to have what these releases have. */
const REVISION_OF_5_1 = 107_500;
const REVISION_OF_6_1 = 113_000;

/** Whether a list of {@link Capabilities} has all these names. */
export function offers(list: readonly string[] | undefined, ...names: string[]): boolean {
  return list === undefined || list.length === 0 || names.every((name) => list.includes(name));
}

/** 501 for 5.1. A git build counts as the last release that a plan tells apart. NaN if unknown. */
export function releaseOf({ version }: Capabilities): number {
  const [, major, minor] = /^n?(\d+)\.(\d+)/.exec(version) ?? [];
  const revision = /^N-(\d+)/.exec(version)?.[1];
  if (revision === undefined) return Number(major) * 100 + Number(minor);
  return Number(revision) >= REVISION_OF_6_1 ? 601 : Number(revision) >= REVISION_OF_5_1 ? 501 : 400;
}

/** `-fps_mode` replaced `-vsync` in 5.1. */
export function frameSyncOption(capabilities: Capabilities): string {
  return releaseOf(capabilities) < 501 ? '-vsync' : '-fps_mode';
}
