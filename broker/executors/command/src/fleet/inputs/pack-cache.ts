/**
 * Tracks the packs that this process has uploaded to the gateway's store. Each pack is kept while a job uses it, and a
 * little longer for the next job.
 */
import type { FileStore } from '@reelhost/engine';
import { SharedInput } from '@reelhost/engine/internal';
import type { FoundFile } from '../../files/input-scan.js';
import { readPack, versionOf } from './pack-content.js';
import { bytesOf, type KnownPack, planPacks } from './pack-plan.js';

/** How long an unused pack is kept, so that jobs that a script submits one after the other share their packs too. */
const IDLE_MS = 120_000;
/** Limits the unused packs, which take space from other uploads. The packs of the job that ended last are exempt. */
const MAX_IDLE = { packs: 64, bytes: 1024 ** 3 };
/**
 * How long `close` waits for the removal of packs, so that an unavailable gateway does not delay this process's exit.
 */
const CLOSE_WITHIN_MS = 2_000;

export interface Pack extends KnownPack {
  readonly input: SharedInput;
  /** The offset in the pack of each file in `versions`. */
  readonly offsets: readonly number[];
}

export class PackCache {
  readonly #users = new Map<Pack, number>();
  /** The unused packs with their removal timers, oldest first. */
  readonly #idle = new Map<Pack, NodeJS.Timeout>();
  readonly #removals = new Set<Promise<void>>();

  constructor(private readonly store: () => FileStore) {}

  /**
   * Returns the packs for these files. Pass them to `release` when the job has ended. This method is synchronous, so
   * that a job always finds the packs of another job that has started at the same time.
   */
  take(files: readonly FoundFile[]): Pack[] {
    const planned = files.map((file) => ({ ...file, version: versionOf(file), bytes: Number(file.stats.size) }));
    const { reused, fresh } = planPacks(planned, this.#users.keys());
    const packs = [...reused, ...fresh.map(packOf)];
    for (const pack of packs) {
      this.#users.set(pack, (this.#users.get(pack) ?? 0) + 1);
      clearTimeout(this.#idle.get(pack));
      this.#idle.delete(pack);
    }
    return packs;
  }

  release(packs: readonly Pack[]): void {
    for (const pack of packs) {
      const users = (this.#users.get(pack) ?? 1) - 1;
      this.#users.set(pack, users);
      if (users === 0) this.#idle.set(pack, setTimeout(() => this.#remove(pack), IDLE_MS).unref());
    }
    const older = [...this.#idle.keys()].filter((pack) => !packs.includes(pack));
    while (older.length > MAX_IDLE.packs || bytesOf(older) > MAX_IDLE.bytes) this.#remove(older.shift() as Pack);
  }

  /** Removes the unused packs. Any that remain expire in the store by themselves. */
  async close(): Promise<void> {
    for (const pack of this.#idle.keys()) this.#remove(pack);
    const late = new Promise((resolve) => setTimeout(resolve, CLOSE_WITHIN_MS).unref());
    await Promise.race([Promise.all(this.#removals), late]);
  }

  #remove(pack: Pack): void {
    clearTimeout(this.#idle.get(pack));
    this.#idle.delete(pack);
    this.#users.delete(pack);
    this.discard(pack.input);
  }

  /** Removes an upload from the store in the background. `close` waits for that. */
  discard(input: SharedInput): void {
    // Call `store()` inside the promise chain, because it throws if the token file has become unreadable.
    const removal = Promise.resolve()
      .then(() => input.remove(this.store()))
      .catch(() => undefined)
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }
}

function packOf(files: readonly (FoundFile & { readonly version: string; readonly bytes: number })[]): Pack {
  const offsets: number[] = [];
  let bytes = 0;
  for (const file of files) {
    offsets.push(bytes);
    bytes += file.bytes;
  }
  const input = new SharedInput({ bytes, open: () => readPack(files) });
  return { input, bytes, offsets, versions: files.map(({ version }) => version) };
}
