/** Where systemd and logind keep what concerns a host, and how their programs are reached. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** logind keeps a file here for each user who may linger. */
const LINGERING = '/var/lib/systemd/linger';

/** The unit that `service install` writes; `system` is root's. */
export function unitFile(mode: 'system' | 'user'): string {
  return join(mode === 'user' ? join(homedir(), '.config/systemd/user') : '/etc/systemd/system', 'reelhost.service');
}

/** Whether the user's `user@.service` outlasts their last logout. */
export function lingers(user: string): boolean {
  return existsSync(join(LINGERING, user));
}

/** sudo and ssh may leave `XDG_RUNTIME_DIR` out, and systemctl needs it. */
export function managerEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, XDG_RUNTIME_DIR: process.env['XDG_RUNTIME_DIR'] ?? `/run/user/${process.getuid?.()}` };
}
