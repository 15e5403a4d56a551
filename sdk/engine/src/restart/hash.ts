import { createHash } from 'node:crypto';

/** Hashes a JSON value. Stored logs and their keys hold these digests, so the algorithm must never change. */
export function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}
