/** Computes the fingerprint ("stamp") that shows whether earlier results belong to this command and these files. */
import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';

/**
 * The number of blocks hashed per file. A full hash would read the whole video again, while samples still detect a
 * replacement with the same size and modification time.
 */
const SAMPLES = 64;
const SAMPLE_BYTES = 64 * 1024;

export async function stampOf(settings: unknown, paths: readonly string[]): Promise<string> {
  const hash = createHash('sha256').update(JSON.stringify(settings));
  const sample = Buffer.alloc(SAMPLE_BYTES);
  for (const path of paths) {
    const file = await open(path, 'r');
    try {
      const { size, mtimeMs } = await file.stat();
      hash.update(`${size} ${mtimeMs}`);
      for (let at = 0; at < size; at += Math.max(SAMPLE_BYTES, Math.ceil(size / SAMPLES))) {
        const { bytesRead } = await file.read(sample, 0, SAMPLE_BYTES, at);
        hash.update(sample.subarray(0, bytesRead));
      }
    } catch (error) {
      // Add the path, because errors of calls on a file descriptor have none.
      throw Object.assign(error as Error, { path });
    } finally {
      await file.close();
    }
  }
  return hash.digest('hex').slice(0, 32);
}
