/**
 * Decides whether a restarted program repeats its earlier run and gets the remembered results, or continues that run
 * and gets its files as they are. It never gets both. restart/op-log.ts supplies the inputs and carries out the
 * decisions.
 *
 * A program that repeats may use the earlier session only while its calls match the log. Remembered results do not roll
 * the session back, so a call that differs would see files that later ops have changed. A program that continues wants
 * those files, and all its ops really run.
 *
 *     undecided ─┬─▶ fresh ──▶ repeating ──▶ overtaking ──▶ fresh
 *                ├─▶ ambiguous
 *                └─▶ continuing ─┬─▶ inSession
 *                                └─▶ fresh (video work in a new session)
 */
import { withCall } from './first-calls.js';
import {
  continues,
  hasEarlierFiles,
  isSessionAhead,
  type JobLog,
  NO_STEPS,
  type Outcome,
  type RestartState,
  type RunLog,
  repeats,
} from './restart-state.js';

export type RestartInput =
  | { readonly type: 'called'; readonly op: string; readonly name: string }
  /** `earlier` is the earlier run's log from the store. It is used only in the mode `undecided`. */
  | {
      readonly type: 'jobOrdered';
      readonly jobId: string;
      readonly isNew: boolean;
      readonly earlier?: RunLog | undefined;
    }
  | { readonly type: 'sessionOpened' | 'journalDropped' | 'sessionRestored' | 'closeBegun' }
  /** `hash` covers `digest` and the id of the previous op. */
  | { readonly type: 'stepAsked'; readonly digest: string; readonly hash: string }
  | { readonly type: 'stepFinished'; readonly outcome: Outcome; readonly bytes: number }
  | { readonly type: 'jobLost'; readonly why: string; readonly isEviction: boolean }
  | { readonly type: 'jobGivenUp'; readonly why: string };

export type Answer =
  /** The run must not use this job, or must stop using it. */
  | { readonly type: 'startOver' }
  /** The run takes over this job of the earlier run, with its log. */
  | { readonly type: 'resume' }
  | { readonly type: 'inherit'; readonly outcome: Outcome }
  /** Sends the op. Without an `opId` it gets a random id, for which no runner has a remembered result. */
  | { readonly type: 'send'; readonly opId: string | undefined };

export interface LogWrite {
  readonly log: RunLog;
  /** Whether this is a job's first write. Only that write may create a log, so a log that was removed stays absent. */
  readonly isNewJob: boolean;
  /**
   * Whether the log that is already in the store may list ops of this session. If so and this write fails, the stored
   * log must be removed, because a restart must not continue from a log that lacks an op.
   */
  readonly hasOps: boolean;
}

export interface Decision {
  readonly state: RestartState;
  readonly warnings?: readonly string[];
  /** The log that must be stored before the answer is acted on. */
  readonly write?: LogWrite;
  readonly answer?: Answer;
}

/**
 * The maximum number of ops in the log. It is limited because a restart reads the whole log. A runner may remember
 * fewer results, and then answers a repeated op whose result it has dropped with `op_expired`.
 */
export const MAX_LOGGED_OPS = 10_000;
export const MAX_INHERITED_BYTES = 1024 ** 2;
const START_OVER: Answer = { type: 'startOver' };

export function decide(state: RestartState, input: RestartInput): Decision {
  switch (input.type) {
    case 'called':
      if (state.mode === 'unlogged') return { state };
      return { state: { ...state, calls: withCall(state.calls, input.op, input.name) } };
    case 'jobOrdered':
      if (state.mode === 'undecided') return firstJob(state, input.jobId, input.isNew, input.earlier);
      return input.isNew || state.mode === 'unlogged' ? newJob(state, input.jobId) : earlierJob(state, input.jobId);
    case 'sessionOpened':
      return { state: { ...state, hasOpened: true } };
    case 'journalDropped':
      if (state.earlier !== undefined) return { state };
      return { state, warnings: freshStart(state, 'that run had another stepId, or left no log of its ops') };
    case 'sessionRestored': {
      // A later run may now continue in this session. It cannot repeat a continuing run, whose ops are not logged.
      const restored = withJob(state, { isRestored: true });
      // A run that is still logging ops needs no write here, because its next op writes the log.
      return continues(state) || state.job?.isRepeatable === false ? stopLogging(restored) : { state: restored };
    }
    case 'closeBegun':
      return stopLogging(withJob(state, { isRestored: false }));
    case 'stepAsked':
      return state.ahead.inherited.length > 0 ? inherit(state, input.digest) : nextOp(state, input.hash);
    case 'stepFinished':
      return { state: finish(state, input.outcome, input.bytes) };
    case 'jobLost': {
      const warnings = isSessionAhead(state) ? freshStart(state, input.why) : [];
      return { state: { ...state, wasEvicted: input.isEviction }, warnings };
    }
    case 'jobGivenUp':
      return { state, warnings: freshStart(state, input.why) };
  }
}

/**
 * Decides whether the run repeats or continues the earlier one. Without `onRestart`, another first call may come from a
 * changed program or from one that skips its finished calls. Only if no earlier file is left does that make no difference.
 */
function firstJob(before: RestartState, jobId: string, isNew: boolean, earlier: RunLog | undefined): Decision {
  const { onRestart, hasJournal } = before.work;
  const differs = onRestart === undefined && earlier !== undefined && !earlier.firstCalls.includes(before.calls.first);
  if (differs && (hasJournal || !isNew)) return { state: { ...before, earlier, mode: 'ambiguous' } };
  const state: RestartState =
    differs || onRestart === 'continue'
      ? { ...before, earlier, mode: 'continuing', keptCalls: earlier?.firstCalls ?? [] }
      : { ...before, earlier, mode: 'fresh' };
  const decision = isNew ? newJob(state, jobId) : earlierJob(state, jobId);
  const ended = isNew && earlier !== undefined ? freshStart(decision.state, 'its session has ended') : [];
  return { ...decision, warnings: ended };
}

function earlierJob(state: RestartState, jobId: string): Decision {
  const { earlier: job } = state;
  const isLogged = state.job === undefined && job?.jobId === jobId && job.request === state.work.request;
  if (!isLogged || !(continues(state) ? job.isRestored : job.isRepeatable)) return { state, answer: START_OVER };
  return {
    state: continues(state) ? { ...state, job, mode: 'inSession' } : { ...state, job, mode: 'repeating', ahead: job },
    answer: { type: 'resume' },
  };
}

function newJob(before: RestartState, jobId: string): Decision {
  const { finished } = before;
  const isRebuilt = repeats(before) || before.wasEvicted;
  const state: RestartState = {
    ...before,
    // Work without a journal, such as video work, cannot get its earlier files in a new session, so it starts afresh.
    mode: before.mode === 'continuing' && !before.work.hasJournal ? 'fresh' : before.mode,
    job: { jobId, isRebuilt, inherited: finished.outcomes, opIds: [], isRepeatable: true, isRestored: false },
    ahead: NO_STEPS,
    position: { count: 0, lastId: '' },
    inheritedFrom: undefined,
  };
  return continues(state) || finished.bytes > MAX_INHERITED_BYTES ? stopLogging(state, true) : written(state, true);
}

function inherit(state: RestartState, digest: string): Decision {
  const [outcome, ...inherited] = state.ahead.inherited;
  if (outcome?.digest !== digest) return { state, answer: START_OVER };
  return {
    state: { ...state, ahead: { inherited, opIds: state.ahead.opIds }, inheritedFrom: outcome.jobId },
    answer: { type: 'inherit', outcome },
  };
}

function nextOp(before: RestartState, hash: string): Decision {
  if (continues(before)) return { state: before, answer: { type: 'send', opId: undefined } };
  const count = before.position.count + 1;
  const opId = `${count}-${hash}`;
  const [expected, ...opIds] = before.ahead.opIds;
  if (expected !== undefined && expected !== opId) return { state: before, answer: START_OVER };
  const state: RestartState = {
    ...before,
    mode: before.mode === 'repeating' && expected === undefined ? 'overtaking' : before.mode,
    ahead: { inherited: [], opIds },
    position: { count, lastId: opId },
    inheritedFrom: undefined,
  };
  const answer: Answer = { type: 'send', opId };
  if (expected !== undefined || state.mode === 'unlogged' || state.job?.isRepeatable !== true) return { state, answer };
  if (count > MAX_LOGGED_OPS) return { ...stopLogging(state), answer };
  return { ...written(withJob(state, { opIds: [...state.job.opIds, opId] })), answer };
}

/** Keeps the outcome of one of the program's steps for the log of the next job. */
function finish(state: RestartState, outcome: Outcome, bytes: number): RestartState {
  const { mode, finished } = state;
  const keeps = mode !== 'unlogged' && finished.bytes <= MAX_INHERITED_BYTES;
  return {
    ...state,
    mode: mode === 'overtaking' ? 'fresh' : mode,
    finished: keeps ? { outcomes: [...finished.outcomes, outcome], bytes: finished.bytes + bytes } : finished,
  };
}

function withJob(state: RestartState, change: Partial<JobLog>): RestartState {
  return { ...state, job: state.job && { ...state.job, ...change } };
}

/** Empties the list of logged ops. A later run cannot repeat this job, and can continue in it only if `isRestored`. */
function stopLogging(state: RestartState, isNewJob = false): Decision {
  return written(withJob(state, { ...NO_STEPS, isRepeatable: false }), isNewJob);
}

function written(state: RestartState, isNewJob = false): Decision {
  const { job, calls, keptCalls, work } = state;
  if (state.mode === 'unlogged' || job === undefined) return { state };
  const ownCalls = continues(state) && state.earlier !== undefined ? [] : [calls.first, ...calls.sent];
  const log = { ...job, request: work.request, firstCalls: [...new Set([...keptCalls, ...ownCalls])] };
  return { state, write: { log, isNewJob, hasOps: state.position.count > 0 || hasEarlierFiles(state) } };
}

function freshStart(state: RestartState, why: string): string[] {
  const { onRestart, hasJournal } = state.work;
  if (state.mode === 'unlogged') return [];
  if (continues(state) && hasJournal)
    return [`the work gets back what its earlier run wrote and staged, but not what commands made: ${why}`];
  const isUndeclared = onRestart === undefined && !continues(state);
  const advice = isUndeclared
    ? ". If it skips finished calls, run it from its start and set onRestart to 'continue'"
    : '';
  return [`the work starts over without its earlier run's files: ${why}${advice}`];
}
