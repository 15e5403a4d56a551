/**
 * Gives a backup the group, mode and ACL of its original, so that it is never more readable, not even while it is copied.
 *
 * Only an entry that its group may read, and others may not, needs care. A new file belongs to the user's default group
 * at first. And if the original has an ACL, the group bits of its mode are that ACL's mask, not the group's rights.
 */
import type { BigIntStats } from 'node:fs';
import * as fs from 'node:fs/promises';
import { copyAttributes } from '@reelhost/daemon/fs/attributes';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';

const READ = 0o4;
const ENTER = 0o1;
const COPY_BUFFER_BYTES = 1024 * 1024;

/** Copies a file's content and permissions to a new path. @throws the file system's error */
export async function copyWithPermissions(from: Buffer, stats: BigIntStats, to: Buffer): Promise<void> {
  if (isForGroupOnly(stats, READ)) return copyPrivately(from, stats, to);
  await fs.copyFile(from, to, fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE);
  await copyMode(stats, to, await copyGroup(stats, to));
}

/** Gives the private copy of a folder its permissions. The ACL needs getfacl and setfacl, because cp cannot copy it alone. */
export async function copyFolderPermissions(from: Buffer, stats: BigIntStats, to: Buffer): Promise<void> {
  const hasGroup = await copyGroup(stats, to);
  const [getfacl, setfacl] =
    hasGroup && isForGroupOnly(stats, READ | ENTER) ? [systemProgram('getfacl'), systemProgram('setfacl')] : [];
  if (getfacl !== undefined && setfacl !== undefined) {
    const { execa } = await import('execa');
    const options = { extendEnv: false, cleanup: false } as const;
    await withPlainPaths(from, to, async (original, copy) => {
      const { stdout } = await execa(getfacl, ['--access', '--numeric', '--', original], options);
      await execa(setfacl, ['--set-file=-', '--', copy], { ...options, input: stdout });
    });
  }
  await copyMode(stats, to, hasGroup);
}

/** @returns whether the copy has the original's group. A user can give it only a group of their own */
export function copyGroup({ gid }: BigIntStats, to: Buffer): Promise<boolean> {
  return fs.lchown(to, -1, Number(gid)).then(
    () => true,
    () => false,
  );
}

/** Whether the group has one of `rights` that others lack. */
function isForGroupOnly({ mode }: BigIntStats, rights: number): boolean {
  return ((Number(mode) >> 3) & ~Number(mode) & rights) !== 0;
}

/**
 * Creates the copy with mode 0600. It shares no blocks with the original, because `copyFile` would set the original's
 * mode at once. Without GNU cp the copy stays private, because the original may have an ACL.
 */
async function copyPrivately(from: Buffer, stats: BigIntStats, to: Buffer): Promise<void> {
  const copy = await fs.open(to, 'wx', 0o600);
  try {
    // The attributes come before the content, because some versions of cp truncate the file.
    if (await copyGroup(stats, to)) await withPlainPaths(from, to, copyAttributes);
    const { mode } = await copy.stat();
    // This clears a set-user-ID bit, because the copy may have another owner.
    await copy.chmod(Number(stats.mode) & (0o707 | (mode & 0o070))).catch(() => undefined);
    const original = await fs.open(from);
    const content = original.createReadStream({ highWaterMark: COPY_BUFFER_BYTES });
    await fs.writeFile(copy, content).finally(() => original.close());
  } finally {
    await copy.close();
  }
}

/** Without the original's group, the copy's group gets no rights. Some file systems refuse to set a mode. */
async function copyMode({ mode }: BigIntStats, to: Buffer, hasGroup: boolean): Promise<void> {
  await fs.chmod(to, Number(mode) & (hasGroup ? 0o777 : 0o707)).catch(() => undefined);
}

/**
 * Calls `use` with paths in /proc, because a program's arguments cannot hold a name that is not UTF-8. It never throws,
 * because a backup without an ACL is better than none.
 */
async function withPlainPaths(
  from: Buffer,
  to: Buffer,
  use: (from: string, to: string) => Promise<void>,
): Promise<void> {
  const files: fs.FileHandle[] = [];
  try {
    const descriptors = await fs.realpath('/proc/self/fd');
    for (const path of [from, to]) files.push(await fs.open(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW));
    const [original, copy] = files.map(({ fd }) => `${descriptors}/${fd}`) as [string, string];
    await use(original, copy);
  } catch {
    // The copy keeps its permissions.
  } finally {
    for (const file of files) await file.close().catch(() => undefined);
  }
}
