/** The job in which this command runs, as its executor has described it. */
import { isJobId } from '@reelhost/protocol';
import { notedSocket, type PathOptions } from '../../config/paths.js';

/** Its id. Undefined outside a job. */
export function enclosingJob(): string | undefined {
  const id = process.env['REELHOST_JOB_ID'];
  return isJobId(id) ? id : undefined;
}

/**
 * Adds the places of that job's host, unless a flag names one. The usual variables may lead elsewhere: a queued command
 * has those of its submitter, who may have chosen the host with flags.
 */
export function withJobHost<Options extends PathOptions>(options: Options): Options {
  const stateDir = process.env['REELHOST_JOB_STATE_DIR'];
  if (!stateDir || (options.socket ?? options.stateDir) !== undefined) return options;
  return { ...options, stateDir, socket: notedSocket(stateDir) ?? undefined };
}
