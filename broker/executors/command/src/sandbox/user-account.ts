/**
 * Adds a network account to the sandbox's `/etc/passwd` and `/etc/group`. The sandbox cannot reach SSSD or LDAP, and
 * LibreOffice fails for a user without a name.
 */
import { execFile } from 'node:child_process';
import { readFile, realpath } from 'node:fs/promises';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';

const LOOKUP_WITHIN_MS = 10_000;

/** The content that replaces a file of the host inside the sandbox. */
export interface AccountFile {
  readonly path: string;
  readonly bytes: Uint8Array;
}

/**
 * Returns copies of `/etc/passwd` and `/etc/group` with the current user or group added. A file is omitted if it
 * already has that entry, or if `getent` cannot find the entry.
 */
export async function accountFiles(): Promise<AccountFile[]> {
  const files = [withEntry('passwd', String(process.getuid?.())), withEntry('group', String(process.getgid?.()))];
  return (await Promise.all(files)).flat();
}

async function withEntry(database: 'passwd' | 'group', id: string): Promise<AccountFile[]> {
  const local = await readFile(`/etc/${database}`, 'utf8').catch(() => undefined);
  if (local === undefined || local.split('\n').some((line) => line.split(':')[2] === id)) return [];
  const [name, , ...fields] = (await lookUp(database, id)).trim().split(':');
  if (fields[0] !== id) return [];
  // Omit the password hash and the group's members, which a directory service may reveal.
  const entry = [name, 'x', ...(database === 'passwd' ? fields : [id, ''])].join(':');
  return [{ path: await realpath(`/etc/${database}`), bytes: Buffer.from(`${entry}\n${local}`) }];
}

async function lookUp(database: string, id: string): Promise<string> {
  const getent = systemProgram('getent');
  if (getent === undefined) return '';
  return new Promise((resolve) => {
    execFile(getent, [database, id], { cwd: '/', env: {}, timeout: LOOKUP_WITHIN_MS }, (_, entry) => resolve(entry));
  });
}
