/**
 * Thrown if this computer lacks something that an executor needs. The message says what to do, and the executor exits
 * with code 78.
 */
export class ExecutorUnusable extends Error {
  override readonly name: string = 'ExecutorUnusable';
}
