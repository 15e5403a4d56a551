/** Whether the service of a user goes on when nobody is logged in. logind keeps a file for each user who may linger. */
import { existsSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';

const LINGERING = '/var/lib/systemd/linger';

/** Whether the user's `user@.service` outlasts their last logout. */
export function lingers(user: string): boolean {
  return existsSync(join(LINGERING, user));
}

/** The drawback and its cure; null where there is none, and on systems without logind. */
export function lingerFault(user: string = userInfo().username): { message: string; fix: string } | null {
  if (process.platform !== 'linux' || lingers(user)) return null;
  return { message: 'the service ends when you log out', fix: `to keep it: loginctl enable-linger ${user}` };
}
