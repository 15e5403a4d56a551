/** Lists and publishes many files of a session, such as an HLS stream or an image sequence. */
import { join, posix } from 'node:path';
import { FileDiffers } from '../errors.js';
import type { Json } from '../gateway/gateway-api.js';
import type { Digest } from './transfer.js';

/** A file below a folder of the session. */
export interface SessionFile {
  /** Relative to that folder, with `/` between names. */
  readonly path: string;
  readonly bytes: number;
}

export interface PublishedFile extends SessionFile, Digest {}

export interface FolderOptions {
  /** Chooses files by their relative path. Default: all. */
  readonly filter?: (path: string) => boolean;
}

/** A local path or a key of the store. */
export type PathOrKey = string | { readonly key: string };

/** The operations of a session that `publishAll` uses. */
export interface FolderSource {
  list(): Promise<readonly SessionFile[]>;
  publish(path: string, to: PathOrKey, contentType: string): Promise<Digest>;
  remove(target: PathOrKey): Promise<void>;
  /** The id of the current job, which changes when another runner takes over. */
  jobId(): string | undefined;
}

/** Files are published concurrently, so that the runner sends one while this host fetches the earlier ones. */
const FILES_AT_ONCE = 8;
const MAX_FILES = 1_000_000;
const PLAYLIST = /\.(?:m3u8|mpd)$/i;
/** The content type of an upload, by file extension. It matters because a bucket serves the object with that type. */
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.m3u8': 'application/vnd.apple.mpegurl',
  '.mpd': 'application/dash+xml',
  '.ts': 'video/mp2t',
  '.m4s': 'video/iso.segment',
  '.mp4': 'video/mp4',
  '.vtt': 'text/vtt',
  '.png': 'image/png',
  '.jpg': 'image/jpeg',
};

/**
 * Reads all pages of the op `list`. Rejects a name that leads out of the folder, because names become local paths.
 * @throws FileDiffers
 */
export async function listPages(ask: (after: string) => Promise<Json>): Promise<SessionFile[]> {
  const all: SessionFile[] = [];
  for (;;) {
    const { files, more } = await ask(all.at(-1)?.path ?? '');
    if (!Array.isArray(files) || all.length + files.length > MAX_FILES)
      throw new FileDiffers('the runner sent no usable list of files');
    for (const file of files as (Json | null)[]) {
      const { path, bytes } = file ?? {};
      if (!isInside(path) || path <= (all.at(-1)?.path ?? '')) {
        throw new FileDiffers(`the runner lists an unsafe or repeated name: ${JSON.stringify(path)}`);
      }
      all.push({ path, bytes: Number(bytes) });
    }
    if (more !== true || files.length === 0) return all;
  }
}

/**
 * Publishes all files of `source` below `to`, with playlists after the segments that they name. If the runner changes
 * meanwhile, it removes the published files and starts over, because the files of two encodes may not fit together.
 */
export async function publishAll(source: FolderSource, to: PathOrKey): Promise<PublishedFile[]> {
  const targetOf = (path: string): PathOrKey =>
    typeof to === 'string' ? join(to, path) : { key: posix.join(to.key, path) };
  for (;;) {
    const jobId = source.jobId();
    const published: PublishedFile[] = [];
    const publish = async ({ path }: SessionFile): Promise<void> => {
      const type = CONTENT_TYPES[posix.extname(path).toLowerCase()] ?? 'application/octet-stream';
      published.push({ path, ...(await source.publish(path, targetOf(path), type)) });
    };
    const hasMoved = (): boolean => (source.jobId() ?? jobId) !== jobId;
    for (const batch of batchesOf(await source.list())) {
      const results = await Promise.allSettled(batch.map(publish));
      if (hasMoved()) break;
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    }
    if (!hasMoved()) return published.sort((a, b) => (a.path < b.path ? -1 : 1));
    for (const { path } of published) await source.remove(targetOf(path));
  }
}

function* batchesOf(files: readonly SessionFile[]): Generator<readonly SessionFile[]> {
  for (const arePlaylists of [false, true]) {
    const group = files.filter(({ path }) => PLAYLIST.test(path) === arePlaylists);
    for (let at = 0; at < group.length; at += FILES_AT_ONCE) yield group.slice(at, at + FILES_AT_ONCE);
  }
}

function isInside(path: unknown): path is string {
  return typeof path === 'string' && !/[\0\\]/.test(path) && path.split('/').every((name) => !/^\.{0,2}$/.test(name));
}
