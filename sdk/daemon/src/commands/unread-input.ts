/**
 * Marks the id of a job whose submitter had input waiting, and did not pass it on. The job's program then gets a
 * standard input that cannot be read. The mark is not part of an order, because most jobs of a task have no order, other
 * users cannot write one, and `rerun` refuses a task's job whose order has been removed.
 */

const MARK = '0b0b1e55';
/** The mark lies between the digits that lists show, and the suffix of a job that has an order. */
const MARK_AT = 12;

/** Whether a program opens its standard input by this name. It then gets an empty input, even if that is unreadable. */
export function isStdinPath(word: string): boolean {
  return word === '/dev/stdin' || word === '/dev/fd/0';
}

export function withUnreadInput(jobId: string): string {
  return jobId.slice(0, MARK_AT) + MARK + jobId.slice(MARK_AT + MARK.length);
}

export function hasUnreadInput(jobId: string): boolean {
  return jobId.startsWith(MARK, MARK_AT);
}
