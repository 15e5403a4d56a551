/** Defines the records that the broker keeps of steps. docs/reference/local-protocol.md, Steps. */
import type { HostProcess } from './identity.js';
import type { Timer } from './timers.js';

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
  /** The process with which this step ends, usually its `reelhost` command. See dispatch/step-owners.ts. */
  readonly owner?: OwningProcess | undefined;
}

export interface OwningProcess extends HostProcess {
  /** The first process of the owner's PID namespace, if the broker is outside that namespace. */
  readonly init?: HostProcess;
}

/** A process that owns steps. */
export interface StepOwner {
  readonly process: HostProcess;
  readonly stepIds: Set<string>;
  /** While the process is disconnected, this timer polls whether it has died. */
  timer: Timer | null;
}

/** The stored state of one step: which job ran it most recently, and who last requested it. */
export interface StepRecord {
  readonly root: string;
  /** See {@link pathKey}. */
  readonly path: string;
  readonly job: string;
  /** The id of the parent's execution that last requested this step. Refused requests do not count. */
  readonly askedIn: string;
  /**
   * The job id that was proposed when this step was last requested. If the same attempt requests the step again, an
   * equal id means a resent request, and a different id means that the step's name was used twice.
   */
  readonly askedAs: string;
  readonly course: StepCourse;
}

/**
 * The history of a step, which decides whether a later attempt replays the step or runs it again. Events are ordered by
 * sequence numbers from the counter `StepLedger.requests`.
 */
export interface StepCourse {
  /** The sequence number of the last request that ran or replayed this step. */
  readonly asked: number;
  /** The sequence number of the request that last ran this step, as opposed to replaying it. */
  readonly ran: number;
  /**
   * When the step first ended, as a value of the counter `StepLedger.requests`. An end is recorded only while the
   * parent is running.
   */
  readonly firstEnded?: number | undefined;
  /**
   * When the step failed, as a value of the counter `StepLedger.requests`. A failure is recorded only while the parent
   * is running. It is cleared if the step turns out to be a background server that the script stopped.
   */
  readonly failed?: number | undefined;
  /** The pid of the shell that last requested this step. Undefined if the request did not come from a shell. */
  readonly shell?: number | undefined;
  /**
   * Set if the step looks like a background server: while it ran, the same shell ran another step to its end, and then
   * this step was stopped.
   */
  readonly mayBeServer?: true | undefined;
  /**
   * Set if this step failed, but the parent's script went on and a later step succeeded. Later attempts then replay the
   * failure instead of running the step again. The flag is cleared if the parent's own code fails.
   */
  readonly isPassed?: true | undefined;
  /**
   * Set if this step succeeded, but was requested after a shutdown had interrupted an earlier step. The cleanup in a
   * script's `trap` is an example. Later attempts run such a step again instead of replaying it.
   */
  readonly followsCutOff?: true | undefined;
  /**
   * Set if this step's replayed result may be out of date, because an earlier step has run again since the result was
   * produced. The value is the path of that earlier step.
   */
  readonly staleAfter?: string | undefined;
  /**
   * Set if the broker refused the last request for this step. `changed` means that the step had already succeeded with
   * other arguments. `duplicate` means that one attempt used the step's name twice.
   */
  readonly refused?: 'changed' | 'duplicate' | undefined;
  /** When this step was last requested, in UTC ms. Set only if the client was running inside the parent job. */
  readonly programAskedAt?: number | undefined;
}

/** A step whose output has not fully reached the parent's script, or that the broker has refused or not stored. */
export interface UndeliveredStep {
  readonly askedIn: string;
  /** A clause for the job's error message. It says which step or output is missing. */
  readonly text: string;
  /**
   * The names of the steps that met a limit or could not be stored. The attempt can still succeed if it requests them
   * again. Undefined if the attempt can no longer succeed, for example because a step's output was lost.
   */
  readonly unstored?: readonly string[];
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
