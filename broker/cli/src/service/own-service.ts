/** Finds out whether the installed unit runs the host that a command means, so that advice can lead back to it. */
import { readFileSync } from 'node:fs';
import { defaultStateDir, hostPaths, type PathOptions } from '../config/paths.js';
import { managerOf } from './manager.js';
import { readSystemdUnit } from './service-file.js';

/** The command line that starts this host's service. Undefined without a unit, or if the unit is another host's. */
export function serviceStart(options: PathOptions): string | undefined {
  try {
    const { mode, config, stateDir } = hostPaths(options);
    const { name, file } = managerOf(mode);
    if (name !== 'systemd') return undefined;
    const { command, reload, env } = readSystemdUnit(readFileSync(file, 'utf8'));
    const isItsState = wordAfter('--state-dir', reload) === stateDir;
    // While the host is stopped, a command does not know of a `state_dir` in the configuration.
    const hasItsDefaults = wordAfter('--config', command) === config && defaultStateDir(env) === stateDir;
    if (!isItsState && !hasItsDefaults) return undefined;
    return `systemctl ${mode === 'user' ? '--user ' : ''}start reelhost`;
  } catch {
    // There is no unit, or none that `service install` could have written.
    return undefined;
  }
}

function wordAfter(flag: string, words: readonly string[]): string | undefined {
  return words.find((_, at) => words[at - 1] === flag);
}
