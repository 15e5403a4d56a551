import { createHash } from 'node:crypto';

/** A digest of a JSON value. Stored logs and their keys hold such digests, so it must never change. */
export function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}
