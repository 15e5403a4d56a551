/** Asks systemd whether the machine is shutting down. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The timeout of a `systemctl` query, so that an unresponsive systemd does not delay the cancelling of jobs for long.
 */
const ANSWER_WITHIN_MS = 5_000;
/** The maximum number of `systemctl` calls, in case each of them fails. */
const MAX_ATTEMPTS = 10;

/**
 * Whether the machine is shutting down. False without systemd, or if its state is unknown. The call blocks, so that a
 * command that has received SIGTERM neither submits more jobs nor starts a host before it has acted on that signal.
 */
export function isSystemStopping(runDir = '/run'): boolean {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const { error, signal, stdout } = spawnSync('systemctl', ['is-system-running'], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: ANSWER_WITHIN_MS,
      killSignal: 'SIGKILL',
    });
    if (error !== undefined) break;
    // Retry if `systemctl` was killed, because systemd signals every process of a unit that it stops.
    if (signal !== null) continue;
    const state = stdout.trim();
    if (state !== '' && state !== 'unknown') return state === 'stopping';
    // `systemctl` gave no state. For users other than root it needs D-Bus, which a shutdown may stop first. If systemd
    // is running and `nologin` has no shutdown notice yet, retry, because the notice can appear a moment later.
    if (!existsSync(join(runDir, 'systemd/system')) || hasShutdownNotice(runDir)) break;
  }
  return hasShutdownNotice(runDir);
}

/**
 * Whether the `nologin` file has systemd's shutdown notice for pam_nologin(8), which is never translated. During a
 * boot, the file has another text.
 */
function hasShutdownNotice(runDir: string): boolean {
  try {
    return readFileSync(join(runDir, 'nologin'), 'utf8').startsWith('System is going down.');
  } catch {
    return false;
  }
}
