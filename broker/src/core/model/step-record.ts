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
  readonly course: StepCourse;
}

/** Where a step stands in the history of its root. The requests for the steps of a root are numbered from 1. */
export interface StepCourse {
  /** The number of the latest request. */
  readonly asked: number;
  /** The number of the request that has made its job. */
  readonly ran: number;
  /** How many requests there had been when it first ended under a running parent. */
  readonly firstEnded?: number | undefined;
  /** How many requests there had been when its job failed under a running parent. A stopped server has none. */
  readonly failed?: number | undefined;
  /** The process id of the shell that has made the latest request, if a shell has. */
  readonly shell?: number | undefined;
  /** It was stopped after its shell had run another step beside it. */
  readonly mayBeServer?: true | undefined;
  /** Its parent has gone past its failure, and has not failed by itself since. */
  readonly isPassed?: true | undefined;
  /** It has succeeded after a shutdown had cut off an earlier step, so its result is not replayed. */
  readonly followsCutOff?: true | undefined;
  /** The path of a step that came before this one, and had run again when this one was last replayed. */
  readonly staleAfter?: string | undefined;
  /** Why the latest request for its name was refused. */
  readonly refused?: 'changed' | 'duplicate' | undefined;
  /** UTC ms of the latest request, if that came from a program that the parent runs. */
  readonly programAskedAt?: number | undefined;
}

/** A step whose output has not reached its script whole. */
export interface UndeliveredStep {
  readonly askedIn: string;
  /** Names the step, and gives the reason. */
  readonly text: string;
  /** Set if the attempt lacks only the steps of these names, which have not become jobs. It may ask for them again. */
  readonly unstored?: readonly string[];
}

/** All records of a root. */
export interface StepLedger {
  /** By {@link pathKey}. */
  readonly records: Map<string, StepRecord>;
  /** The number of the latest request. */
  requests: number;
}

/** Names have no control characters. */
export function pathKey(path: readonly string[]): string {
  return path.join('\n');
}

export function pathOfKey(key: string): string[] {
  return key.split('\n');
}

/** Both are results of {@link pathKey}. */
export function isNestedIn(inner: string, outer: string): boolean {
  return inner.startsWith(`${outer}\n`);
}

export function stepTitle({ path }: StepTerms): string {
  return `step "${path.join(' > ')}"`;
}
