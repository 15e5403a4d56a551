/**
 * Groups a video's verified chunks by codec header, because only chunks with equal headers can be joined. Different
 * builds of an encoder write different headers.
 */
import { NotChunkable } from './not-chunkable.js';
import type { EncodedChunk } from './steps.js';

/** A verified chunk, as plain JSON. */
export interface FinishedChunk extends EncodedChunk {
  readonly index: number;
  /** The host that encoded the chunk. */
  readonly host: string;
}

export class Results<Finished extends FinishedChunk> {
  readonly #byHeader = new Map<string, Map<number, Finished>>();
  /** The headers that each host has produced, the latest first. */
  readonly #byHost = new Map<string, string[]>();

  /** Adds a chunk, unless one with the same index and header is already there. */
  add(chunk: Finished): void {
    const chunks = this.#byHeader.get(chunk.header) ?? new Map<number, Finished>();
    if (chunks.has(chunk.index)) return;
    this.#byHeader.set(chunk.header, chunks.set(chunk.index, chunk));
  }

  /**
   * Records the codec header that a host produced. A host's header may change once, because an upgrade can cause that.
   * A second change is taken to mean that the input's format changes midway.
   * @throws NotChunkable
   */
  noteHost({ host, header }: Finished): void {
    const seen = this.#byHost.get(host) ?? [];
    if (seen[0] === header) return;
    if (seen.length > 1)
      throw new NotChunkable('the chunks get different codec headers, as when the format changes midway');
    this.#byHost.set(host, [header, ...seen]);
  }

  with(header: string | undefined): ReadonlyMap<number, Finished> {
    return this.#byHeader.get(header ?? '') ?? new Map();
  }

  /** All codec headers, starting with the one that has the most chunks. */
  get headers(): string[] {
    return [...this.#byHeader.keys()].sort((a, b) => this.with(b).size - this.with(a).size);
  }

  hostsUnfitFor(header: string | undefined): string[] {
    return [...this.#byHost].filter(([, [latest]]) => latest !== header).map(([host]) => host);
  }
}
