/**
 * Finds the state directory of the broker that a command talks to, because that host's pause and status files are
 * there.
 */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { defaultStateDir, notedSocket, type PathOptions, runningHost, stateDirPath } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { ANSWER_WITHIN_MS, askBroker } from '../health/broker-status.js';
import { isUpAlive, readUpStatus } from '../state-dir/status-file.js';

/**
 * Asks the broker for its state directory and adds it to `options`, unless `--state-dir` is given or no broker answers.
 */
export async function locateHost<Options extends PathOptions>(
  options: Options,
  withinMs = ANSWER_WITHIN_MS,
): Promise<Options> {
  if (options.stateDir !== undefined) return options;
  const { socket, publicSocket } = runningHost(options);
  const stateDir = await askBroker(socket, withinMs, async ({ terms }) => stateDirOf(terms)).catch(() => undefined);
  return stateDir === undefined ? options : { ...options, socket: publicSocket, stateDir };
}

/**
 * Like {@link locateHost}, for a command that changes the host. It asks the broker if the user has given `--socket`.
 * Unless `REELHOST_STATE_DIR` decides, it also asks if `TAY_SOCKET_PATH` is set, or if no `up` runs in the state
 * directory, because the host may have started with another configuration.
 * @throws CommandError notRunning if nothing answers on `--socket`, and the state directory is another host's
 */
export async function locateNamedHost<Options extends PathOptions>(options: Options): Promise<Options> {
  const { REELHOST_STATE_DIR, TAY_SOCKET_PATH } = process.env;
  const isByVariable = Boolean(REELHOST_STATE_DIR) && stateDirPath(options) === defaultStateDir();
  if (options.socket === undefined) {
    if (isByVariable) return options;
    const up = TAY_SOCKET_PATH ? null : readUpStatus(runningHost(options).stateDir);
    return up !== null && isUpAlive(up) ? options : locateHost(options);
  }
  const located = await locateHost(options);
  if (located.stateDir !== undefined || isByVariable) return located;
  const { publicSocket: socket, stateDir } = runningHost(options);
  if ((notedSocket(stateDir) ?? socket) === socket) return located;
  const advice = 'name its state directory with --state-dir';
  throw new CommandError(ExitCode.notRunning, `no host answers on ${socket}; ${advice}`);
}
