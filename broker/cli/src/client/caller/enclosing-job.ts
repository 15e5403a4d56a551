/** Identifies the job in which this command runs, from the environment variables that the job's executor sets. */
import { isJobId } from '@reelhost/protocol';
import { notedSocket, type PathOptions } from '../../config/paths.js';

/** Returns the id of the job in which this command runs, or undefined outside a job. */
export function enclosingJob(): string | undefined {
  const id = process.env['REELHOST_JOB_ID'];
  return isJobId(id) ? id : undefined;
}

/**
 * Adds the state directory and socket of the enclosing job's host, unless a flag names either. `REELHOST_STATE_DIR` and
 * `TAY_SOCKET_PATH` may point to another host, because a queued command inherits them from its submitter, who may have
 * overridden them with flags.
 */
export function withJobHost<Options extends PathOptions>(options: Options): Options {
  const stateDir = process.env['REELHOST_JOB_STATE_DIR'];
  if (!stateDir || (options.socket ?? options.stateDir) !== undefined) return options;
  return { ...options, stateDir, socket: notedSocket(stateDir) ?? undefined };
}
