/** Recognises a member of a shared socket, who can reach the broker but cannot read the host's status files. */
import { accessSync, constants, statSync } from 'node:fs';

export const OWNER_ONLY = {
  code: 'owner_only',
  message: "only the host's owner can see its bridges, watches, pauses and restarts, and other users' private jobs",
  fix: null,
};

/** Whether the state directory is closed to this user and is not this user's own. */
export function isOtherUsersHost(stateDir: string): boolean {
  try {
    if (statSync(stateDir).uid !== process.geteuid?.()) accessSync(stateDir, constants.X_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}
