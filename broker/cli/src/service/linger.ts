/** Checks whether a user's service keeps running after the user has logged out. */

import { userInfo } from 'node:os';
import { shellWord } from '@reelhost/protocol/internal';
import { lingers } from '../client/caller/systemd.js';

/**
 * Returns a warning if the service would end at logout. Returns null if systemd's lingering (`loginctl enable-linger`)
 * is on for the user, or the system is not Linux.
 */
export function lingerFault(user: string = userInfo().username): { message: string; fix: string } | null {
  if (process.platform !== 'linux' || lingers(user)) return null;
  return { message: 'the service ends when you log out', fix: `to keep it: loginctl enable-linger ${shellWord(user)}` };
}
