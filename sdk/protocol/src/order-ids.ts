/**
 * The id of a job says whether it has a command order in the state directory. So no other job pays for a look at the
 * disk, and an executor can tell a lost order from none. The mark grants nothing: only the file does.
 */

/** Ends the id. The 80 bits before it are random. */
export const ORDER_MARK = '0de50de50de5';

export function hasCommandOrder(jobId: string): boolean {
  return jobId.endsWith(ORDER_MARK);
}
