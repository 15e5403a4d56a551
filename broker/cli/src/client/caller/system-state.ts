/** Asks systemd whether the machine is shutting down. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** A manager that does not answer must not hold up a cancel for long. */
const ANSWER_WITHIN_MS = 5_000;
/** Ends the retries of a `systemctl` that fails each time. */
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
    // systemd signals every process of a unit that it stops, which may include this new one.
    if (signal !== null) continue;
    const state = stdout.trim();
    if (state !== '' && state !== 'unknown') return state === 'stopping';
    // For users other than root, systemctl needs D-Bus, which a shutdown may stop first. Retry under systemd, because
    // the shutdown notice can appear a moment later.
    if (!existsSync(join(runDir, 'systemd/system')) || hasShutdownNotice(runDir)) break;
  }
  return hasShutdownNotice(runDir);
}

/** systemd writes this untranslated notice for pam_nologin(8). During a boot, the file has another text. */
function hasShutdownNotice(runDir: string): boolean {
  try {
    return readFileSync(join(runDir, 'nologin'), 'utf8').startsWith('System is going down.');
  } catch {
    return false;
  }
}
