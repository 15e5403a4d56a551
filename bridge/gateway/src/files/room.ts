/**
 * Decides whether an upload fits into the built-in store, and what may be evicted for it.
 *
 * A client marks a file as evictable if it can produce the file again. This keeps the inputs of a long queue, or the
 * files that a killed client left behind, from taking the space that other uploads need.
 */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { diskSpaceSync } from '@reelhost/daemon/platform/disk-space';
import type { FileIndex, FileRow } from './file-index.js';
import { FileError, type Usage } from './file-store.js';
import type { Grant } from './signed-url.js';

const UNREAD_MS = 60_000;
const RETRY_AFTER_SEC = 1;

export interface RoomOptions {
  readonly now: () => number;
  readonly maxTotalBytes: number;
  readonly orgShare: number;
  readonly spareDiskBytes: number;
}

/**
 * Bytes that are added to the size of an organisation's stored files when its quota is checked: the size of a running
 * upload, or the negative size of a file that an upload replaces.
 */
export interface Claim {
  readonly org: string;
  readonly bytes: number;
}

/**
 * Enforces the store's quotas. All methods are synchronous, so of two simultaneous uploads that do not fit together,
 * the first is admitted.
 */
export class Room {
  constructor(
    private readonly blobs: string,
    private readonly index: FileIndex,
    private readonly options: RoomOptions,
  ) {}

  /**
   * Returns the store's usage and limits. An organisation may fill only the fraction `orgShare` of the space that the
   * other organisations do not use, so that some always remains for another one.
   */
  usage(claims: Iterable<Claim>): Usage {
    const { maxTotalBytes, spareDiskBytes } = this.options;
    const used = this.index.bytesByOrg();
    const { freeBytes } = diskSpaceSync(this.blobs);
    const maxBytes = Math.max(0, Math.min(maxTotalBytes, sum(used.values()) + freeBytes - spareDiskBytes));
    for (const { org, bytes } of claims) used.set(org, (used.get(org) ?? 0) + bytes);
    const bytes = sum(used.values());
    const organisations = [...used].map(([orgId, own]) => ({
      orgId,
      bytes: own,
      maxBytes: this.#shareOf(maxBytes - (bytes - own)),
    }));
    return { bytes, maxBytes, organisations };
  }

  /**
   * Checks that an upload fits into the store, and evicts files to free space if necessary. It evicts nothing if the
   * upload would still not fit. `running` lists the uploads in progress, and must include `upload`.
   * @throws FileError store_full, org_store_full
   */
  admit({ key, evictable }: Grant, upload: Claim, running: Iterable<Claim>, isRead: (key: string) => boolean): void {
    const replaced = this.index.find(key);
    const usage = this.usage([...running, ...(replaced ? [{ org: replaced.org, bytes: -replaced.bytes }] : [])]);
    let own = usage.organisations.find(({ orgId }) => orgId === upload.org)?.bytes ?? 0;
    let others = usage.bytes - own;
    const fits = (): boolean => own + others <= usage.maxBytes && own <= this.#shareOf(usage.maxBytes - others);
    if (fits()) return;
    const evicted: string[] = [];
    for (const row of evictable === 'cache' ? [] : this.#evictable(upload.org)) {
      if (row.key === key || isRead(row.key)) continue;
      evicted.push(row.key);
      if (row.org === upload.org) own -= row.bytes;
      else others -= row.bytes;
      if (!fits()) continue;
      for (const blob of this.index.remove(evicted)) rmSync(join(this.blobs, blob), { force: true });
      return;
    }
    throw this.#refusal(evictable === 'transit', upload, usage);
  }

  /**
   * Lists the files that may be evicted: the organisation's own first, then unread `transit` files before cached ones,
   * each in the order of expiry.
   */
  #evictable(org: string): FileRow[] {
    const usedAt = ({ blob }: FileRow): number =>
      statSync(join(this.blobs, blob), { throwIfNoEntry: false })?.mtimeMs ?? 0;
    const unread = this.index.evictable('transit').filter((row) => this.options.now() - usedAt(row) > UNREAD_MS);
    return [...unread, ...this.index.evictable('cache')].sort((a, b) => Number(b.org === org) - Number(a.org === org));
  }

  #refusal(mayWait: boolean, upload: Claim, { bytes, maxBytes, organisations }: Usage): FileError {
    const own = organisations.find(({ orgId }) => orgId === upload.org);
    const [code, limit] =
      bytes > maxBytes
        ? (['store_full', `the gateway's file quota is ${maxBytes} bytes`] as const)
        : (['org_store_full', `this organisation's file quota is now ${own?.maxBytes} bytes`] as const);
    const fix =
      maxBytes < this.options.maxTotalBytes
        ? "the gateway's disk has less free space than --files-gib allows, so free some of it"
        : "raise the gateway's --files-gib";
    const mayFitLater = mayWait && upload.bytes <= this.#shareOf(maxBytes);
    return new FileError(
      code,
      `no room for ${upload.bytes} bytes: ${limit}; ${fix}`,
      mayFitLater ? { retryAfterSec: RETRY_AFTER_SEC } : {},
    );
  }

  #shareOf(bytes: number): number {
    return Math.max(0, Math.floor(bytes * this.options.orgShare));
  }
}

function sum(numbers: Iterable<number>): number {
  return [...numbers].reduce((total, one) => total + one, 0);
}
