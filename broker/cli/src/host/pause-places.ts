/**
 * Finds the state directories that `pause` and `resume` change. If the configuration sets `state_dir`, there are two,
 * because `up` uses that one, a host on demand uses the default one, and either host may start next.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { isUpRunning } from '../client/connect/next-broker.js';
import { locateNamedHost } from '../client/host/locate-host.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import {
  type HostPaths,
  hostPaths,
  notedSocket,
  type PathOptions,
  type RunningHost,
  runningHost,
} from '../config/paths.js';

export interface PausedHost extends RunningHost {
  /** `stateDir`, and the configuration's other state directory if that exists and no host runs there. */
  readonly stateDirs: readonly string[];
  /** Whether the user, the broker or the configuration has named `stateDir`. */
  readonly isNamed: boolean;
}

/** @throws CommandError badConfig if no host runs, and a configuration that mentions `state_dir` is invalid */
export async function locatePausedHost(given: PathOptions): Promise<PausedHost> {
  const options = await locateNamedHost(given);
  const host = runningHost(options);
  const found = { ...host, stateDirs: [host.stateDir], isNamed: options.stateDir !== undefined };
  if (given.stateDir !== undefined || process.env['REELHOST_STATE_DIR']) return found;
  const usual = hostPaths(given);
  const runs = found.isNamed || isUpRunning(host.stateDir);
  if (runs && readUpStatus(host.stateDir)?.source?.file !== usual.config) return found;
  // A mistake in the file must not keep the owner from pausing a running host.
  const own = await configuredStateDir(usual).catch((error: unknown) => {
    if (runs) return usual.stateDir;
    throw error;
  });
  if (own === usual.stateDir) return found;
  if (!runs && given.socket !== undefined && notedSocket(own) !== host.publicSocket) return found;
  const main = runs ? host : runningHost({ ...given, stateDir: own });
  const others = [own, usual.stateDir].filter((dir) => dir !== main.stateDir && existsSync(dir) && !isUpRunning(dir));
  return { ...main, stateDirs: [main.stateDir, ...others], isNamed: true };
}

async function configuredStateDir(paths: HostPaths): Promise<string> {
  // Most files lack the key, and need neither the slow loading of the parser nor to be valid.
  if (!mentionsStateDir(paths.config)) return paths.stateDir;
  return (await (await import('../config/config.js')).readConfig(paths)).stateDir;
}

function mentionsStateDir(file: string): boolean {
  try {
    return statSync(file).isFile() && readFileSync(file, 'utf8').includes('state_dir');
  } catch {
    return false;
  }
}
