/** Finds the `reelhost up` that a command wants to stop or change. */

import { readBrokerStatus } from '../client/health/broker-status.js';
import { locateNamedHost } from '../client/host/locate-host.js';
import { isOtherUsersHost } from '../client/state-dir/member-view.js';
import { isUpAlive, readUpStatus, type UpStatus } from '../client/state-dir/status-file.js';
import { type PathOptions, type RunningHost, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';

/** Returns the running host. @throws CommandError notRunning, or unhealthy if this user can reach no supervisor */
export async function runningUp(options: PathOptions): Promise<RunningHost & { readonly up: UpStatus }> {
  const host = runningHost(await locateNamedHost(options));
  const up = readUpStatus(host.stateDir);
  if (up !== null && isUpAlive(up)) return { ...host, up };
  if ((await readBrokerStatus(host.socket)).answers) {
    const message = isOtherUsersHost(host.stateDir)
      ? `only the host's owner can do this; ${host.stateDir} is not yours`
      : 'the daemons here run without "reelhost up"; stop them where they were started';
    throw new CommandError(ExitCode.unhealthy, message);
  }
  throw new CommandError(ExitCode.notRunning, `no host is running${host.hint === null ? '' : `: ${host.hint}`}`);
}
