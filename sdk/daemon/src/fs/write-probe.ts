/** Tests a disk with a real write, because `statfs` ignores the user's quota and reports free blocks on a full ext4. */
import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fullDiskCode } from '@reelhost/protocol/internal';

export const WRITE_PROBE_BYTES = 1 << 20;
/** Sessions reserve names with this prefix, and a watch skips them because they are hidden. */
const PREFIX = '.part-';
const WRITE_ERRORS = ['ENOSPC', 'EDQUOT', 'EROFS', 'EIO'] as const;

/**
 * Writes a test file of {@link WRITE_PROBE_BYTES} into `folder`. Returns the error code if the disk is full, read-only
 * or failing, and undefined otherwise.
 */
export async function probeWrite(folder: string): Promise<(typeof WRITE_ERRORS)[number] | undefined> {
  const path = join(folder, `${PREFIX}${randomUUID()}`);
  try {
    await writeFile(path, Buffer.alloc(WRITE_PROBE_BYTES, 1), { flag: 'wx', mode: 0o600 });
    return undefined;
  } catch (error) {
    const code = fullDiskCode(error) ?? (error as NodeJS.ErrnoException).code;
    return WRITE_ERRORS.find((known) => known === code);
  } finally {
    // A failing disk may refuse this too, which must not hide the result.
    await rm(path, { force: true }).catch(() => undefined);
  }
}
