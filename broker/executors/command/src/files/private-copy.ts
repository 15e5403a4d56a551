/** Makes a staged output private on a mount that refuses `chmod`, where only a new file can get another mode. */
import { createReadStream, createWriteStream, type Stats } from 'node:fs';
import { chmod, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { temporaryName } from '@reelhost/daemon/fs/whole-file';
import { flushFile } from '@reelhost/daemon/platform/flush';

/** Whether `file`, which could not get the permissions of the `old` file, is open to somebody to whom that was not. */
export async function isMoreOpen(file: string, now: Stats, old: Stats): Promise<boolean> {
  if ((now.mode & ~old.mode & 0o066) !== 0) return true;
  if (now.gid === old.gid || ((now.mode >> 3) & ~old.mode & 0o006) === 0) return false;
  // If `chmod` works, the other group's rights have been narrowed already, and these bits are the mask of an ACL.
  return chmod(file, now.mode & 0o7777).then(
    () => false,
    () => true,
  );
}

/** @param mode the mode of `file`, of which the copy keeps the owner's bits */
export async function replaceWithPrivateCopy(file: string, mode: number): Promise<void> {
  const copy = temporaryName(`${dirname(file)}/.reelhost-private`);
  await pipeline(createReadStream(file), createWriteStream(copy, { flags: 'wx', mode: mode & 0o700 }));
  await flushFile(copy);
  await rename(copy, file);
}
