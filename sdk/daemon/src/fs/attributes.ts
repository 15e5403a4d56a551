/** Copies a file's ACL and extended attributes with the system's cp, because Node has no call for them. */
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { systemProgram } from '../platform/system-folders.js';

/**
 * Gives the file `to` the mode, the ACL and the extended attributes of `from`. Without GNU cp it changes nothing.
 * @throws if the host's cp has also changed the content
 */
export async function copyAttributes(from: string, to: string): Promise<void> {
  const cp = systemProgram('cp');
  if (process.platform !== 'linux' || cp === undefined) return;
  const { size } = statSync(to);
  const argv = ['--attributes-only', '--preserve=mode,xattr', '--', from, to];
  await new Promise((resolve) => execFile(cp, argv, { env: {} }, resolve));
  if (statSync(to).size !== size)
    throw new Error(`this host's cp --attributes-only changes content; remove ${from} first`);
}
