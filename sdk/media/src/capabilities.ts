/** Describes what one ffmpeg build can do. An empty or absent list means unknown, so everything counts as present. */
export interface Capabilities {
  /** The word after "ffmpeg version". */
  readonly version: string;
  readonly encoders: readonly string[];
  readonly filters: readonly string[];
  /** Codec names, as ffprobe prints them. */
  readonly decoders?: readonly string[];
}

/** The first git revisions of ffmpeg that are sure to have the features of releases 5.1 and 6.1. */
const REVISION_OF_5_1 = 107_500;
const REVISION_OF_6_1 = 113_000;

/** Whether a list of {@link Capabilities} has all these names. An empty or absent list counts as having them. */
export function offers(list: readonly string[] | undefined, ...names: string[]): boolean {
  return list === undefined || list.length === 0 || names.every((name) => list.includes(name));
}

/**
 * Returns ffmpeg's release as a number, such as 501 for 5.1, or NaN if it is unknown. A git build counts as 4.0, 5.1 or
 * 6.1, which are the releases that plans distinguish.
 */
export function releaseOf({ version }: Capabilities): number {
  const [, major, minor] = /^n?(\d+)\.(\d+)/.exec(version) ?? [];
  const revision = /^N-(\d+)/.exec(version)?.[1];
  if (revision === undefined) return Number(major) * 100 + Number(minor);
  return Number(revision) >= REVISION_OF_6_1 ? 601 : Number(revision) >= REVISION_OF_5_1 ? 501 : 400;
}

/** Returns this build's name for the frame sync option. `-fps_mode` replaced `-vsync` in 5.1. */
export function frameSyncOption(capabilities: Capabilities): string {
  return releaseOf(capabilities) < 501 ? '-vsync' : '-fps_mode';
}
