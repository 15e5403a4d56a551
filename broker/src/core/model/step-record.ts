/** Defines the records that the broker keeps of steps. docs/reference/local-protocol.md, Steps. */

/** The immutable fields that identify a step. */
export interface StepTerms {
  readonly parent: string;
  /**
   * The id of the outermost job. Step records are stored under this id, because a parent that is itself a step gets a
   * new id each time that it runs again.
   */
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
  /** The id of the parent's execution that has made the latest request. */
  readonly askedIn: string;
  /** The job id in the latest request for the step. It tells a resent request from a second use of the step's name. */
  readonly askedAs: string;
  readonly course: StepCourse;
}

/** The history of a step, which decides its replay. All step requests under one root job are numbered from 1. */
export interface StepCourse {
  /** The number of the latest request for this step. */
  readonly asked: number;
  /** The number of the request that has created the step's job. */
  readonly ran: number;
  /** The value of `StepLedger.requests` when the step first ended while its parent was still running. */
  readonly firstEnded?: number | undefined;
  /**
   * The value of `StepLedger.requests` when the step's job failed, if its parent was still running. It is cleared if
   * the step was a background server that its script has stopped.
   */
  readonly failed?: number | undefined;
  /** The process id of the shell that has made the latest request, if a shell has. */
  readonly shell?: number | undefined;
  /** Set if the step may be a background server: its shell ran another step beside it, and it was then stopped. */
  readonly mayBeServer?: true | undefined;
  /**
   * Set if the parent has continued after this step's failure. A later attempt then gets the same failure replayed. The
   * flag is cleared when the parent itself fails.
   */
  readonly isPassed?: true | undefined;
  /**
   * Set if the step has succeeded after a shutdown had interrupted an earlier step. Its result is then not replayed.
   */
  readonly followsCutOff?: true | undefined;
  /** The path of an earlier step that ran again before this step was replayed. This step's result may then be stale. */
  readonly staleAfter?: string | undefined;
  /** Why the latest request with this step's name was refused. */
  readonly refused?: 'changed' | 'duplicate' | undefined;
  /** UTC ms of the latest request, if that came from a program that the parent runs. */
  readonly programAskedAt?: number | undefined;
}

/** A step whose output has not fully reached the parent's script, or that the broker could not store. */
export interface UndeliveredStep {
  readonly askedIn: string;
  /** A clause for the job's error message. It says which step's output is missing, or that a step was not stored. */
  readonly text: string;
  /**
   * The names of the steps that the broker could not store, and that the attempt may request again. Absent if the
   * attempt can no longer succeed, for example because a step's output was lost.
   */
  readonly unstored?: readonly string[];
}

/** All step records of one root job. */
export interface StepLedger {
  /** By {@link pathKey}. */
  readonly records: Map<string, StepRecord>;
  /** The number of the latest request. */
  requests: number;
}

/** Joins a step's path into one key. The separator is safe, because step names have no control characters. */
export function pathKey(path: readonly string[]): string {
  return path.join('\n');
}

export function pathOfKey(key: string): string[] {
  return key.split('\n');
}

/** Whether step `inner` is nested in step `outer`. Both are results of {@link pathKey}. */
export function isNestedIn(inner: string, outer: string): boolean {
  return inner.startsWith(`${outer}\n`);
}

export function stepTitle({ path }: StepTerms): string {
  return `step "${path.join(' > ')}"`;
}
