/**
 * Finds the state directories that `pause` and `resume` change. If the configuration sets `state_dir`, there are two,
 * because `up` uses that one, a host on demand uses the default one, and either host may start next.
 */
import { existsSync } from 'node:fs';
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
import { printNotice } from '../terminal/terminal.js';

export interface PausedHost extends RunningHost {
  /** `stateDir`, and the configuration's other state directory if that exists and no host runs there. */
  readonly stateDirs: readonly string[];
  /** Whether the user, the broker or the configuration has named `stateDir`. */
  readonly isNamed: boolean;
}

/** Finds the host to pause or resume. `--state-dir` and REELHOST_STATE_DIR name a single directory. */
export async function locatePausedHost(given: PathOptions): Promise<PausedHost> {
  const options = await locateNamedHost(given);
  const host = runningHost(options);
  const found = { ...host, stateDirs: [host.stateDir], isNamed: options.stateDir !== undefined };
  if (given.stateDir !== undefined || process.env['REELHOST_STATE_DIR']) return found;
  const usual = hostPaths(given);
  const runs = found.isNamed || isUpRunning(host.stateDir);
  if (runs && readUpStatus(host.stateDir)?.source?.file !== usual.config) return found;
  const own = await configuredStateDir(usual).catch(() => {
    const warning = `${usual.config} cannot be used, so this applies only to ${host.stateDir}`;
    if (!runs) printNotice(`warning: ${warning}; see: reelhost up --check`);
    return usual.stateDir;
  });
  // With `--socket`, a directory counts only if its broker has listened there, because it may be another host's.
  const isMeant = (dir: string): boolean => given.socket === undefined || notedSocket(dir) === host.publicSocket;
  if (own === usual.stateDir || !isMeant(own)) return found;
  const main = runs ? host : runningHost({ ...given, stateDir: own });
  const others = [own, usual.stateDir].filter(
    (dir) => dir !== main.stateDir && isMeant(dir) && existsSync(dir) && !isUpRunning(dir),
  );
  return { ...main, stateDirs: [main.stateDir, ...others], isNamed: true };
}

async function configuredStateDir(paths: HostPaths): Promise<string> {
  if (!existsSync(paths.config)) return paths.stateDir;
  return (await import('../config/state-dir-key.js')).readStateDir(paths);
}
