/**
 * Finds a job's segments, which are the outputs that a playlist names. If a segment's name is taken, it cannot get
 * another one, because the playlist would then play the file that already has the name. A variant playlist counts as a
 * segment of its master playlist.
 */
import { lstat, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { FinishedFile } from '@reelhost/daemon/encodes/local-run';
import { pathExists, throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { isPlaylist } from '@reelhost/daemon/fs/playlist-file';
import { haveSameBytes } from '@reelhost/daemon/fs/same-bytes';
import { TaskError } from '@reelhost/sdk';
import { areHeadersInterchangeable } from './mp4-header.js';

/** Matches the template fields in a DASH manifest, such as `$Number%05d$`, which a player replaces with numbers. */
const DASH_FIELD = /\$(?:RepresentationID|Number|Bandwidth|Time)(?:%0\d+d)?\$/g;
/**
 * The largest file that is compared as a fragmented MP4 header, such as `init.mp4`. A header has about 1 KiB for each
 * track.
 */
const MAX_HEADER_BYTES = 65_536;

/** Returns the outputs that are named in a playlist. `made` lists all outputs in `folder`, including playlists. */
export async function findSegments(folder: string, made: readonly string[]): Promise<ReadonlySet<string>> {
  const segments = new Set<string>();
  for (const playlist of made.length > 1 ? made : []) {
    // Yield to the event loop, so that checking a long image sequence does not block the executor.
    await nextTurn();
    if (!isPlaylist(join(folder, playlist))) continue;
    const isNamed = namesIn(await readFile(join(folder, playlist), 'utf8'));
    for (const name of made) if (name !== playlist && !segments.has(name) && isNamed(name)) segments.add(name);
  }
  return segments;
}

/**
 * Returns a test of whether the playlist names a file. It compares only the end of each entry, because `-hls_base_url`
 * can put any text before the name.
 */
function namesIn(playlist: string): (name: string) => boolean {
  const entries = unquoted(playlist).split(/[\n/]/);
  const templates = new Set(entries.filter((entry) => entry.search(DASH_FIELD) >= 0).map(withoutNumbers));
  const endsByLength = new Map<number, ReadonlySet<string>>();
  return (path) => {
    const name = unquoted(basename(path)).split('\n').at(-1) ?? '';
    const ends = endsByLength.get(name.length) ?? new Set(entries.map((entry) => entry.slice(-name.length)));
    endsByLength.set(name.length, ends);
    return ends.has(name) || templates.has(withoutNumbers(name));
  };
}

/**
 * Puts each name in a playlist at the end of a line, by turning the delimiters of attributes and elements into line
 * breaks. It also removes the escapes of XML and of concat lists.
 */
function unquoted(text: string): string {
  return text.replace(/["<>]|&(?:quot|lt|gt);/g, '\n').replace(/&(?:amp|apos);|[&'\\]/g, '');
}

function withoutNumbers(name: string): string {
  return name.replace(DASH_FIELD, '0').replaceAll('$', '').replace(/\d+/g, '0');
}

/** Whether the file is a segment that may not replace an existing file of its name. */
export function needsFreeName({ isSegment, replaces }: FinishedFile): boolean {
  return isSegment === true && !replaces;
}

/**
 * Throws if a new HLS or DASH segment may not overwrite the file that already exists at its destination, unless that
 * file would play the same as the new segment.
 * @throws TaskError output_exists
 */
export async function refuseTakenSegment(file: FinishedFile): Promise<void> {
  if (!needsFreeName(file) || !pathExists(file.to) || (await playsAlike(file))) return;
  const problem = `${file.to} exists already with other content, which the new playlist would play`;
  throw segmentTaken(problem, "this video's files");
}

/** @param blocker what the user can remove to let the job succeed */
export function segmentTaken(problem: string, blocker: string): TaskError {
  // The advice must not suggest -y, which cannot replace another video's segments.
  const advice =
    `use a folder for each video, as in {out}/index.m3u8 or {out}/index.mpd, or remove ${blocker} from the ` +
    'output folder and touch the video to try it again; if two videos differ only in their extension, rename one instead';
  return new TaskError('output_exists', `${problem}; ${advice}`);
}

/**
 * Whether the existing file would play the same as the new one: the two are identical, or are MP4 headers that differ
 * only in metadata that no decoder needs. Clips from one camera give such headers with `-c copy`.
 */
export async function playsAlike({ beside, to, bytes }: FinishedFile): Promise<boolean> {
  if (await haveSameBytes(beside, to)) return true;
  const taken = await lstat(to);
  if (!taken.isFile() || Math.max(bytes, taken.size) > MAX_HEADER_BYTES) return false;
  const theirs = await readFile(to).catch(throwIfDiskError);
  return theirs instanceof Buffer && areHeadersInterchangeable(theirs, await readFile(beside));
}
