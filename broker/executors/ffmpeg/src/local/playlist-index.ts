/**
 * Finds the playlists in a folder that may name a file, without reading all of them for each job. An index only
 * suggests playlists, so the caller reads each suggestion again before it relies on it.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, extname, isAbsolute, join } from 'node:path';
import { unescape as percentDecoded } from 'node:querystring';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { isPlaylist } from '@reelhost/daemon/fs/playlist-file';
import { RecentListings } from '@reelhost/daemon/fs/recent-listings';
import { entriesOf, type PlaylistEntries } from './playlist-entries.js';

export interface Playlist extends PlaylistEntries {
  readonly path: string;
}

/** Where to search for playlists. */
export interface SearchScope {
  readonly folder: string;
  /** How many levels of subfolders belong to the scope. */
  readonly depth: number;
  /** The extensions of media files, which are too many to open. Any other file is recognised by its content. */
  readonly skipped: readonly string[];
}

interface Index {
  readonly folder: string;
  /** The paths of playlists, by the {@link groupOf} of each file that they name. */
  readonly playlists: Map<string, Set<string>>;
}

const MAX_PLAYLIST_BYTES = 64 * 2 ** 20;
const URL_SCHEME = /^[a-z][a-z\d+.-]*:\/\//i;

export class PlaylistIndexes {
  readonly #recent = new RecentListings<Index>();

  /** Returns a function that suggests the playlists of the scope that may name a path. @throws a disk error */
  async open(scope: SearchScope): Promise<(path: string) => Iterable<string>> {
    const key = JSON.stringify(scope);
    let index = this.#recent.get(key);
    if (index === undefined) {
      const startedAt = performance.now();
      index = { folder: scope.folder, playlists: new Map() };
      const entries = await addFolder(index, scope);
      this.#recent.offer(key, index, { entries, ms: performance.now() - startedAt });
    }
    const { playlists } = index;
    return (path) => playlists.get(groupOf(path)) ?? [];
  }

  /** Adds a playlist that a job has delivered to the indexes that are in use. */
  add(playlist: Playlist): void {
    for (const index of this.#recent.values()) if (isWithin(playlist.path, index.folder)) addPlaylist(index, playlist);
  }
}

/**
 * Returns undefined if the file is missing, unreadable or no playlist.
 * @param path where the playlist belongs, if `file` is its temporary name @throws a disk error
 */
export async function readPlaylist(file: string, path = file): Promise<Playlist | undefined> {
  // Yield to the event loop, so that checking many files does not block the executor.
  await nextTurn();
  try {
    if (!isPlaylist(file) || (await stat(file)).size > MAX_PLAYLIST_BYTES) return undefined;
    return { path, ...entriesOf(await readFile(file, 'utf8')) };
  } catch (error) {
    return throwIfDiskError(error);
  }
}

/**
 * Returns the paths that a playlist's entries stand for. ffmpeg writes plain file names, but a player reads each as a
 * URL, so both meanings count. An absolute URL also stands for the file of its name beside the playlist.
 */
export function pathsIn({ path, entries }: Playlist): Set<string> {
  const folder = dirname(path);
  const paths = new Set<string>();
  for (const entry of entries) {
    for (const name of new Set([entry, percentDecoded(entry.split(/[?#]/, 1)[0] ?? '')])) {
      paths.add(join(folder, name));
      if (isAbsolute(name)) paths.add(name);
      if (isAbsolute(name) || URL_SCHEME.test(name)) paths.add(join(folder, basename(name)));
    }
  }
  return paths;
}

export function isWithin(path: string, folder: string): boolean {
  return `${path}/`.startsWith(join(folder, '/'));
}

/** @returns how many entries the scope's folders have */
async function addFolder(index: Index, scope: SearchScope): Promise<number> {
  const { folder, depth, skipped } = scope;
  const found = (await readdir(folder, { withFileTypes: true }).catch(throwIfDiskError)) ?? [];
  let count = found.length;
  for (const entry of found) {
    // A backup does not count as a playlist, and neither does another job's unfinished output.
    if (entry.name.endsWith('~') || entry.name.startsWith('.reelhost-')) continue;
    if (entry.isDirectory() && depth > 0) {
      count += await addFolder(index, { ...scope, folder: join(folder, entry.name), depth: depth - 1 });
    } else if (entry.isFile() && !skipped.includes(extname(entry.name))) {
      const playlist = await readPlaylist(join(folder, entry.name));
      if (playlist !== undefined) addPlaylist(index, playlist);
    }
  }
  return count;
}

function addPlaylist({ playlists }: Index, playlist: Playlist): void {
  for (const path of pathsIn(playlist)) {
    const group = groupOf(path);
    playlists.set(group, (playlists.get(group) ?? new Set<string>()).add(playlist.path));
  }
}

/** Gives up to a hundred successive segments one key, so that the index of a large library stays small. */
function groupOf(path: string): string {
  return path.replace(/\d\d?(?=\.\w+$)/, '');
}
