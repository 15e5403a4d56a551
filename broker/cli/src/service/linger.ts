/** Whether the service of a user goes on when nobody is logged in. */

import { userInfo } from 'node:os';
import { shellWord } from '@reelhost/protocol/internal';
import { lingers } from '../client/caller/systemd.js';

/** The drawback and its cure; null where there is none, and on systems without logind. */
export function lingerFault(user: string = userInfo().username): { message: string; fix: string } | null {
  if (process.platform !== 'linux' || lingers(user)) return null;
  return { message: 'the service ends when you log out', fix: `to keep it: loginctl enable-linger ${shellWord(user)}` };
}
