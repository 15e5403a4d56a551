/** The verified chunks of one video, by codec header. Builds of an encoder differ in it, and only equal ones can be joined. */
import { NotChunkable } from './not-chunkable.js';
import type { EncodedChunk } from './steps.js';

/** Plain JSON. */
export interface FinishedChunk extends EncodedChunk {
  readonly index: number;
  /** The host that encoded it. */
  readonly host: string;
}

export class Results<Finished extends FinishedChunk> {
  readonly #byHeader = new Map<string, Map<number, Finished>>();
  /** The headers that each host has produced, the latest first. */
  readonly #byHost = new Map<string, string[]>();

  /** Of two copies the first stays. */
  add(chunk: Finished): void {
    const chunks = this.#byHeader.get(chunk.header) ?? new Map<number, Finished>();
    if (chunks.has(chunk.index)) return;
    this.#byHeader.set(chunk.header, chunks.set(chunk.index, chunk));
  }

  /** An upgrade changes a host's header once. If it changes again, the input is the cause. @throws NotChunkable */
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

  /** The one with the most chunks first. */
  get headers(): string[] {
    return [...this.#byHeader.keys()].sort((a, b) => this.with(b).size - this.with(a).size);
  }

  hostsUnfitFor(header: string | undefined): string[] {
    return [...this.#byHost].filter(([, [latest]]) => latest !== header).map(([host]) => host);
  }
}
