/** What is known of a step. docs/reference/local-protocol.md, Steps. */

/** It never changes. */
export interface StepTerms {
  readonly parent: string;
  /** The outermost job. It keeps the records, because a nested parent gets a new id each time that it runs again. */
  readonly root: string;
  /** The names of the steps from the root down to this one. */
  readonly path: readonly string[];
  readonly fingerprint: string | undefined;
}

/** The latest job of a step, and the latest request for it. */
export interface StepRecord {
  readonly root: string;
  /** See {@link pathKey}. */
  readonly path: string;
  readonly job: string;
  /** The parent's execution that has asked. */
  readonly askedIn: string;
  /** The job id that the request has proposed. It tells a resent request from a second use of the name. */
  readonly askedAs: string;
}

/** Names have no control characters. */
export function pathKey(path: readonly string[]): string {
  return path.join('\n');
}

export function stepTitle({ path }: StepTerms): string {
  return `step "${path.join(' > ')}"`;
}
