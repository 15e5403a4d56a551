/**
 * Chooses the persistent socket, which a host's own processes use if the default socket would vanish at a logout. It is
 * never in the home directory, which may have too long a path, be shared between machines, or be unable to hold
 * sockets. See docs/adr/0028-a-lasting-socket.md.
 */
import { existsSync, mkdtempSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { claimPrivateFolder, hasSpace, lastingSocketFolder } from '@reelhost/daemon/fs/temporary-folder';
import { ownUser } from '@reelhost/protocol';
import type { UpConfig } from '../../config/config.js';
import { digestOf } from '../../config/config-source.js';
import { notedAddress } from '../../config/paths.js';
import { isGranted } from '../../config/task-sandbox.js';

/**
 * Returns the path of the persistent socket, and creates its folder. Returns undefined if the configured socket needs
 * no replacement, or if `/tmp` is unsuitable.
 */
export function lastingSocket(config: UpConfig, env: NodeJS.ProcessEnv): string | undefined {
  if (!config.broker.enabled || !belongsToLogin(config, env)) return undefined;
  const usual = lastingSocketFolder();
  // Do not use a folder inside a path that is granted to a task's sandbox. The sandbox hides the folder, but if `/tmp`
  // is emptied, the broker recreates the folder and its sockets, and the sandbox would then see them.
  if (!hasSpace(dirname(usual)) || isGranted(usual, config)) return undefined;
  // If another user has taken the folder's usual name, reuse the previous host's folder, because waiting commands
  // reconnect there.
  const last = notedAddress(config.stateDir)?.lasting?.socket;
  const folders = last === undefined ? [usual] : [usual, dirname(last)];
  try {
    const folder = claimPrivateFolder(folders) ?? mkdtempSync(`${usual}-`);
    return join(folder, `${digestOf(config.socket).slice(0, 8)}.sock`);
  } catch {
    return undefined;
  }
}

/** Whether the configured socket is the default one in a login's runtime directory. */
export function belongsToLogin({ socket, stateDir }: UpConfig, env: NodeJS.ProcessEnv): boolean {
  const runtimeDirs = [env['XDG_RUNTIME_DIR'], `/run/user/${ownUser()}`];
  // Under cron `XDG_RUNTIME_DIR` is unset, and the socket's path comes from the last host's address file. Infer the
  // runtime directory from that path if the last host had a persistent socket, or if the directory has vanished.
  const noted = notedAddress(stateDir);
  const base = dirname(dirname(socket));
  if (noted?.socket === socket && (noted.lasting !== undefined || !existsSync(base))) runtimeDirs.push(base);
  return runtimeDirs.some((folder) => folder && socket === join(folder, 'tay', 'tay.sock'));
}
