/**
 * Puts a marker into the id of each job that has an order: the files in the state directory that describe a user's
 * command. For an unmarked job, no process needs to look for an order on disk. An executor can also tell a job whose
 * order is lost from one that never had one. The marker alone grants no rights.
 */

/** The suffix that marks a job id. The 80 bits before it are random. */
export const ORDER_MARK = '0de50de50de5';

export function hasCommandOrder(jobId: string): boolean {
  return jobId.endsWith(ORDER_MARK);
}

/** Marks a job id as having an order. It appends the marker and drops as many leading digits, to keep the length. */
export function withOrderMark(jobId: string): string {
  return jobId.slice(ORDER_MARK.length) + ORDER_MARK;
}

/**
 * The prefix of the id under which a schedule's order is stored. Each firing copies that order. Such an id is not a
 * valid job id, so nobody can enqueue a job with it.
 */
export const SCHEDULE_ORDER_PREFIX = 'schedule-';

/** The arguments of a schedule that runs a command. */
export function scheduleOrderArgs(orderId: string): string {
  return `{"reelhost.command":"${orderId}"}`;
}

/** The inverse of {@link scheduleOrderArgs}; undefined for any other arguments. */
export function scheduleOrderId(argsText: string): string | undefined {
  return /^\{"reelhost\.command":"(schedule-[0-9a-f]{32})"\}$/.exec(argsText)?.[1];
}
