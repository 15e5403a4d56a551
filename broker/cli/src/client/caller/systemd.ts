/** Locates the files of systemd and logind that concern a host, and provides the environment for `systemctl`. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** The folder in which logind keeps a file for each user whose services keep running after a logout (lingering). */
const LINGERING = '/var/lib/systemd/linger';

/** Returns the path of the unit that `service install` writes. The mode `system` is for root. */
export function unitFile(mode: 'system' | 'user'): string {
  return join(mode === 'user' ? join(homedir(), '.config/systemd/user') : '/etc/systemd/system', 'reelhost.service');
}

/** Whether the user's `user@.service` outlasts their last logout. */
export function lingers(user: string): boolean {
  return existsSync(join(LINGERING, user));
}

/** Returns the environment for `systemctl`, which needs `XDG_RUNTIME_DIR` although sudo and ssh may leave it out. */
export function managerEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, XDG_RUNTIME_DIR: process.env['XDG_RUNTIME_DIR'] ?? `/run/user/${process.getuid?.()}` };
}
