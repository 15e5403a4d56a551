/**
 * Reads and writes the trailer of a cache entry, which holds the entry's metadata. The trailer follows the object's
 * bytes in the same file, so one rename publishes both, and a reflink can share the object's blocks. A new entry is not
 * flushed, because two checksums reveal any damage: one covers the trailer and the entry's name, and the other covers
 * the object's bytes. An entry that has been pinned keeps its bytes in a separate file; see entry-content.ts.
 */
import { createHash } from 'node:crypto';

export const TRAILER_BYTES = 512;
const CHECKSUM_BYTES = 32;

export interface SourceFacts {
  readonly etag: string;
  readonly bytes: number;
  readonly sha256: string;
  /** A checksum of the content. It only has to detect damage, and SHA-256 would take longer than the copy. */
  readonly crc32: number;
  /**
   * Set if the ETag was checked against the object's modification time and digest when the entry was cached. If it is
   * missing, as in entries from 0.3.0, each use of the entry repeats those checks.
   */
  readonly isValidated?: true;
}

export function writeTrailer(name: string, facts: SourceFacts): Buffer {
  const text = Buffer.alloc(TRAILER_BYTES - CHECKSUM_BYTES, ' ');
  text.write(JSON.stringify(facts));
  return Buffer.concat([text, checksum(name, text)]);
}

/** Returns undefined if the trailer is damaged, belongs to another entry, or has another format. */
export function readTrailer(name: string, trailer: Buffer): SourceFacts | undefined {
  const text = trailer.subarray(0, -CHECKSUM_BYTES);
  const isWhole = checksum(name, text).equals(trailer.subarray(-CHECKSUM_BYTES));
  return isWhole ? (JSON.parse(text.toString()) as SourceFacts) : undefined;
}

function checksum(name: string, text: Buffer): Buffer {
  return createHash('sha256').update(`reelhost-source/1 ${name}`).update(text).digest();
}
