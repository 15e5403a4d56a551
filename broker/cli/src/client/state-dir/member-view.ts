/** Recognises a member of a shared socket, who can reach the broker but cannot read the host's status files. */
import { accessSync, constants, statSync } from 'node:fs';

export const OWNER_ONLY = 'owner_only';

/** Says what a member cannot see. Root can read the status files, but is a member of another user's shared socket. */
export function memberWarnings(stateDir: string, socket: string): { code: string; message: string; fix: null }[] {
  const files = isOtherUsersHost(stateDir) ? 'its bridges, watches, pauses and restarts, and ' : '';
  if (files === '' && !isOtherUsersSharedSocket(socket)) return [];
  return [{ code: OWNER_ONLY, message: `only the host's owner can see ${files}other users' private jobs`, fix: null }];
}

/** Whether the socket is another user's, and is open to more users than its owner. */
export function isOtherUsersSharedSocket(socket: string): boolean {
  try {
    const { uid, mode } = statSync(socket);
    return uid !== process.geteuid?.() && (mode & 0o022) !== 0;
  } catch {
    return false;
  }
}

/** Whether the state directory is closed to this user and is not this user's own. */
export function isOtherUsersHost(stateDir: string): boolean {
  try {
    if (statSync(stateDir).uid !== process.geteuid?.()) accessSync(stateDir, constants.X_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}
