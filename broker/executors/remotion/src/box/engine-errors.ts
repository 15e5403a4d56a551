/** Turns the error replies of a container engine into the errors of an op. */
import { refused, statusOf } from '@reelhost/containers/engine';
import { TaskError } from '@reelhost/sdk';

/**
 * Matches the messages for a full disk, for which container engines have no status code. The last phrase comes from
 * Podman's SQLite database.
 */
const NO_SPACE = /no space left on device|disk quota exceeded|database or disk is full/i;

/** @throws TaskError `disk_full` or `container_unavailable` for a reply of the engine, and any other error unchanged */
export function throwAsTaskError(error: Error): never {
  const reply = error instanceof TaskError ? error.cause : error;
  if (!(reply instanceof Error) || statusOf(reply) === undefined) throw error;
  const options = { retryable: true, cause: reply };
  if (NO_SPACE.test(reply.message))
    throw new TaskError('disk_full', "the container engine's disk is full; free some space there", options);
  if (error instanceof TaskError) throw error;
  throw new TaskError('container_unavailable', (refused(reply) as TaskError).message, options);
}
