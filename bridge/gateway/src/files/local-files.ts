/**
 * Implements the built-in file store for small fleets, with a folder, an index and signed URLs. It passes files between
 * an engine and its runners. It is not an archive, because each file expires.
 *
 * A request under `/files/` needs no credential besides its URL. See transfers.ts for uploads and downloads.
 */
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { RetentionClock } from '@reelhost/daemon/host/retention-clock';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';
import { openFileIndex } from './file-index.js';
import { checkKey, FileError, type FileStore, ONLY_ORG, URL_LIFE_SEC, type Usage } from './file-store.js';
import { FILES_PREFIX, signedPath } from './signed-url.js';
import { type TransferOptions, Transfers } from './transfers.js';

/** The location and the limits of the built-in store. */
export interface LocalFilesOptions extends Partial<TransferOptions> {
  /** The directory in which the store creates its `files` folder. */
  readonly stateDir: string;
  /**
   * Returns the URL at which runners reach the gateway, for example `https://gateway.example.com`. It is called for
   * each URL that the store signs.
   */
  readonly publicUrl: () => string;
}

/** The built-in file store, which also serves the uploads and downloads of its signed URLs. */
export interface LocalFiles extends FileStore {
  /** Serves a GET or PUT of a signed URL. Returns false, and does nothing, if the path is not below `/files/`. */
  readonly handle: Transfers['handle'];
  usage(): Promise<Usage>;
  /** Removes expired files and orphaned blobs. This also runs automatically every ten minutes. */
  sweep(): void;
  /** Breaks off the running transfers, and removes the unfinished uploads. */
  close(): void;
}

/** The default size limit of a PUT, which equals the output limit of a `video.compile` job. */
const DEFAULT_MAX_BYTES = 4 * 1024 ** 3;
const SWEEP_MS = 10 * 60_000;
/**
 * The sweep removes a blob that is not in the file index once it has not been written for this long. Until then, it may
 * belong to an upload in progress.
 */
const ORPHAN_MS = 60 * 60_000;

/** Opens the built-in file store, and creates its folder if it is missing. */
export function openLocalFiles(options: LocalFilesOptions): LocalFiles {
  const folder = join(options.stateDir, 'files');
  const blobs = join(folder, 'blobs');
  makePrivateFolder(blobs);
  const index = openFileIndex(folder);
  flushFolderSync(folder);
  const settings: TransferOptions = {
    now: options.now ?? Date.now,
    lifeSec: options.lifeSec ?? 7 * 24 * 3600,
    maxTotalBytes: options.maxTotalBytes ?? 100 * 1024 ** 3,
    orgShare: options.orgShare ?? 0.8,
    spareDiskBytes: options.spareDiskBytes ?? 1024 ** 3,
    stalledAfterMs: options.stalledAfterMs ?? 60_000,
    onDiskFailure: options.onDiskFailure ?? (() => undefined),
  };
  const transfers = new Transfers(blobs, index, settings);
  const discard = (names: readonly (string | undefined)[]): void => {
    for (const name of names) if (name !== undefined) rmSync(join(blobs, name), { force: true });
  };
  const retention = new RetentionClock(join(options.stateDir, 'files.clock'));
  const sweep = (): void => {
    const now = retention.now(settings.now());
    discard(index.removeExpired(now));
    for (const name of readdirSync(blobs)) {
      const written = statSync(join(blobs, name), { throwIfNoEntry: false })?.mtimeMs ?? now;
      if (now - written > ORPHAN_MS && !index.hasBlob(name)) discard([name]);
    }
  };
  sweep();
  const timer = setInterval(() => {
    try {
      sweep();
    } catch {
      // Ignore the error, so that a full or failing disk does not crash the gateway. Failed uploads report the disk's
      // problem, and the next sweep removes what this one missed.
    }
  }, SWEEP_MS).unref();
  return {
    presign: async ({ method, key, maxBytes = DEFAULT_MAX_BYTES, orgId = ONLY_ORG, evictable }) => {
      const expires = Math.floor(settings.now() / 1_000) + URL_LIFE_SEC[method];
      const base = options.publicUrl().replace(/\/$/, '');
      return base + signedPath(index.secret, { method, key: checkKey(key), expires, maxBytes, orgId, evictable });
    },
    list: async (prefix, after = '') => index.list(prefix, after),
    move: async (from, to) => {
      const replaced = index.move(from, checkKey(to), settings.now() + settings.lifeSec * 1_000);
      if (replaced === null) throw new FileError('no_such_file', `there is no file ${from}`);
      discard([replaced]);
    },
    remove: async (keys) => discard(index.remove(keys)),
    usage: () => transfers.usage(),
    handle: (request, response) =>
      request.url?.startsWith(FILES_PREFIX) === true && transfers.handle(request, response),
    sweep,
    close: () => {
      clearInterval(timer);
      transfers.close();
      index.close();
    },
  };
}
