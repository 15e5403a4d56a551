/**
 * Defines what one run of an engine client's program knows about the run before it, with queries on that state. Only
 * `decide` in restart.ts changes the state.
 */
import { type FirstCalls, NO_CALLS } from './first-calls.js';

/**
 * How this run relates to the earlier run of the same work.
 * - `unlogged`: the work has no `executionId`, so no later run can resume it. This mode never changes.
 * - `undecided`: the run has no job yet, and has not read the log.
 * - `ambiguous`: the run may or may not need the earlier run's files, so it must use no job. This mode never changes.
 * - `fresh`: every op runs, and is logged first.
 * - `repeating`: every step so far has matched a step of the earlier run, and has returned that step's result.
 * - `overtaking`: the run has sent an op beyond the earlier run's last one. It becomes `fresh` once a step finishes.
 * - `continuing`: the program needs the earlier run's files, but is not in that run's session. Ops run unlogged.
 * - `inSession`: like `continuing`, but the run has taken over that session. This mode never changes.
 */
export type Mode =
  | 'unlogged'
  | 'undecided'
  | 'ambiguous'
  | 'fresh'
  | 'repeating'
  | 'overtaking'
  | 'continuing'
  | 'inSession';

/** A finished step. `answer` has the runner's `ok`, and `result` or `error`. */
export interface Outcome {
  readonly jobId: string;
  readonly digest: string;
  readonly answer: Record<string, unknown>;
}

export interface Steps {
  /** The steps that finished in earlier jobs. This job's runner does not know their answers. */
  readonly inherited: readonly Outcome[];
  readonly opIds: readonly string[];
}

export interface JobLog extends Steps {
  readonly jobId: string;
  readonly isRebuilt: boolean;
  /** Whether `inherited` and `opIds` are complete, so that a later run can repeat them. */
  readonly isRepeatable: boolean;
  /** Whether the session has been restored to the point that the program has reached. */
  readonly isRestored: boolean;
}

/** The log of ops that a run stores for the next run. The fields are a stored format. */
export interface RunLog extends JobLog {
  readonly request: string;
  /**
   * The calls with which the program is known to begin when it runs from its start. They come from the last such run,
   * and from later runs that tried to continue but had to start afresh.
   */
  readonly firstCalls: readonly string[];
}

/** The options of the work that matter to a restart. */
export interface Work {
  /** The digest of the options that determine how a new session is set up, such as its template. */
  readonly request: string;
  readonly onRestart: 'repeat' | 'continue' | undefined;
  /** Whether a new session can get the files that an earlier run wrote. */
  readonly hasJournal: boolean;
}

export interface RestartState {
  readonly mode: Mode;
  readonly work: Work;
  /** The log that this run found. It comes from an interrupted run, because work that ends removes its log. */
  readonly earlier: RunLog | undefined;
  readonly calls: FirstCalls;
  /** The `firstCalls` of the earlier run's log, kept for the next log if this run continues the earlier one. */
  readonly keptCalls: readonly string[];
  /** The log of the current job. It is undefined until the run has a job that it may use. */
  readonly job: JobLog | undefined;
  /** The steps that the earlier run took in the current job, and that this run has not reached yet. */
  readonly ahead: Steps;
  /** The number of ops that this run has sent in the current job, and the id of the last op. */
  readonly position: { readonly count: number; readonly lastId: string };
  /**
   * If the latest step was answered from the log, the id of the earlier job in which it ran. Undefined if the step was
   * sent to the current job.
   */
  readonly inheritedFrom: string | undefined;
  /** The outcomes of the finished steps, and their total size. They are copied into the log of the next job. */
  readonly finished: { readonly outcomes: readonly Outcome[]; readonly bytes: number };
  /** Whether this run has had a session. */
  readonly hasOpened: boolean;
  /** Whether the gateway evicted the last job because this run had gone silent, although the run was still alive. */
  readonly wasEvicted: boolean;
}

/** How a session is restored to the point that the program has reached. */
export interface Restoration {
  /**
   * The state of the earlier run's files. If the program needs them, they are `inSession`, `inJournal` (the workspace's
   * journal) or `lost`. If it must not see them, they are `unwanted`. `settled` means that they need no handling,
   * because the run is unlogged, or repeats the earlier run in that run's session.
   */
  readonly earlierFiles: 'inSession' | 'inJournal' | 'lost' | 'unwanted' | 'settled';
  /**
   * Whether the job replaces an earlier run's session or an evicted session. If so, restoring a workspace also runs its
   * commands again, and does not only restore its files.
   */
  readonly isRebuilt: boolean;
}

export const NO_STEPS: Steps = { inherited: [], opIds: [] };

/** Without `work` nothing is logged, and no later run can resume. */
export function initialState(work?: Work): RestartState {
  return {
    mode: work === undefined ? 'unlogged' : 'undecided',
    work: work ?? { request: '', onRestart: undefined, hasJournal: false },
    earlier: undefined,
    calls: NO_CALLS,
    keptCalls: [],
    job: undefined,
    ahead: NO_STEPS,
    position: { count: 0, lastId: '' },
    inheritedFrom: undefined,
    finished: { outcomes: [], bytes: 0 },
    hasOpened: false,
    wasEvicted: false,
  };
}

export function continues({ mode }: RestartState): boolean {
  return mode === 'continuing' || mode === 'inSession';
}

/** Whether every finished step was a repetition of an earlier run. */
export function repeats({ mode }: RestartState): boolean {
  return mode === 'repeating' || mode === 'overtaking';
}

/** Whether the earlier run took steps in this job that this run has not reached yet. */
export function isSessionAhead({ ahead }: RestartState): boolean {
  return ahead.inherited.length > 0 || ahead.opIds.length > 0;
}

/** Whether the current session is one in which an earlier run has worked. */
export function hasEarlierFiles({ job, earlier }: RestartState): boolean {
  return earlier !== undefined && job?.jobId === earlier.jobId && earlier.isRestored;
}

export function restorationOf(state: RestartState): Restoration {
  return { earlierFiles: earlierFilesOf(state), isRebuilt: state.job?.isRebuilt === true };
}

function earlierFilesOf(state: RestartState): Restoration['earlierFiles'] {
  if (!continues(state)) return state.mode === 'unlogged' || hasEarlierFiles(state) ? 'settled' : 'unwanted';
  if (hasEarlierFiles(state)) return 'inSession';
  return state.work.hasJournal ? 'inJournal' : 'lost';
}
