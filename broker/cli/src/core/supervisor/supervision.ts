/**
 * Decides when a part of `reelhost up` is started again and when it is given up. Pure: the time is an argument, and
 * up/components/supervisor.ts carries out the effects. It never starts a part twice, and never after a stop was
 * requested.
 *
 * Order of events: begin → spawn → started → exited → (pause) → timeElapsed → spawn …
 * After finished jobs: exited with code 0 → spawn …
 * Without work: idle → stopping → exited → standby → needed → spawn …
 * A resident executor that keeps dying: failed → timeElapsed → needed → spawn → exited → failed …, until it has connected.
 * At the end: stopRequested → stopping → exited → stopped.
 */
import { ExitCode } from '@reelhost/daemon/exit-codes';

/** How patient the supervisor is. Durations in milliseconds. */
export interface RestartPolicy {
  /** Pause before the first restart; doubles with every death up to `maxPauseMs`. */
  readonly firstPauseMs: number;
  readonly maxPauseMs: number;
  /** A part that ran this long is healthy again: its next pause is the first one. */
  readonly steadyAfterMs: number;
  /** More deaths than this within `windowMs`, and the part is given up. */
  readonly maxDeaths: number;
  readonly windowMs: number;
  /** Exit codes that another start would not change: wrong usage, lock held, not paired, wrong configuration. */
  readonly finalCodes: readonly number[];
  /** Exit codes whose cause may disappear, such as a missing folder. The part is tried again every `slowPauseMs`. */
  readonly slowCodes: readonly number[];
  readonly slowPauseMs: number;
  /** It never starts by itself, but waits on standby until it is needed. */
  readonly awaitsTurn?: boolean;
}

/** The policy without a configuration. */
export const DEFAULT_RESTART_POLICY: RestartPolicy = {
  firstPauseMs: 500,
  maxPauseMs: 30_000,
  steadyAfterMs: 60_000,
  maxDeaths: 10,
  windowMs: 300_000,
  finalCodes: [ExitCode.usage, ExitCode.alreadyRunning, ExitCode.notPaired, ExitCode.badConfig],
  slowCodes: [],
  slowPauseMs: 30_000,
};

/** The longest pause before a resident executor that was given up may try again. A shorter `windowMs` replaces it. */
const RETRY_GIVEN_UP_MS = 120_000;

/** A watch or a user's executor that cannot work yet (exit code 78) is tried again later. Built-in ones report a fault. */
export function policyForExecutors(policy: RestartPolicy): RestartPolicy {
  const { badConfig } = ExitCode;
  return { ...policy, finalCodes: policy.finalCodes.filter((code) => code !== badConfig), slowCodes: [badConfig] };
}

/** How a process ended; exactly one of the two is not null. */
export interface PartExit {
  readonly code: number | null;
  readonly signal: string | null;
  readonly at: number;
}

/** What is known about an executor's process that has exited. */
export interface WorkAtExit {
  /** It had a job at that moment. */
  readonly inJob?: boolean;
  /** It has finished a job. */
  readonly hasWorked?: boolean;
  /** It is the process of all tasks, and has had a stop signal, which the job of any task may have sent. */
  readonly isSignalled?: boolean;
}

interface History {
  /** Times of the deaths within the window, oldest first. */
  readonly deaths: readonly number[];
  readonly pauseMs: number;
  readonly restarts: number;
  readonly lastExit: PartExit | null;
  /** Its last process has died, and no later one has connected to the broker. */
  readonly hasCrashed: boolean;
  /** Why it was given up, if it is tried again all the same. It stays given up during those tries, until one connects. */
  readonly givenUpFor?: string | undefined;
}

/** The next try of a part that was given up. Once that is due, it starts when it is needed. */
interface Retry {
  readonly at: number;
  readonly isDue: boolean;
}

/** The state of a part. `since` is the time of the last change. */
export type PartState = History & { readonly since: number } & (
    | { readonly phase: 'starting' }
    | { readonly phase: 'running'; readonly pid: number }
    | { readonly phase: 'waiting'; readonly until: number }
    | { readonly phase: 'failed'; readonly reason: string; readonly retry?: Retry }
    | { readonly phase: 'stopping'; readonly pid: number | null; readonly isIdle?: boolean }
    | { readonly phase: 'standby' }
    | { readonly phase: 'stopped' }
  );

/** What can happen to a part. */
export type PartInput =
  | { readonly type: 'started'; readonly pid: number }
  | { readonly type: 'connected' }
  | ({ readonly type: 'exited'; readonly code: number | null; readonly signal: string | null } & WorkAtExit)
  | { readonly type: 'spawnFailed'; readonly message: string }
  | { readonly type: 'timeElapsed' }
  /** It runs, but does not answer any more. */
  | { readonly type: 'fellSilent' }
  /** Stop it until it is needed. */
  | { readonly type: 'idle' }
  | { readonly type: 'needed' }
  | { readonly type: 'stopRequested' };

/** What the driver has to do. */
export type PartEffect =
  | { readonly type: 'spawn' }
  | { readonly type: 'wakeAt'; readonly at: number }
  /** Ask the process to stop. */
  | { readonly type: 'terminate'; readonly pid: number }
  /** Kill a process that does not answer. Its exit follows. */
  | { readonly type: 'kill'; readonly pid: number }
  /** End whatever the dead process left in its process group. */
  | { readonly type: 'reapGroup'; readonly pid: number }
  | { readonly type: 'settled'; readonly outcome: 'failed' | 'stopped' };

/** The new state, and what to do. */
export interface PartStep {
  readonly state: PartState;
  readonly effects: readonly PartEffect[];
}

/** A part that has never run. `onStandby`: it starts when it is needed, instead of now. */
export function beginPart(now: number, policy: RestartPolicy, onStandby = false): PartStep {
  const history = { deaths: [], pauseMs: policy.firstPauseMs, restarts: 0, lastExit: null, hasCrashed: false };
  if (onStandby) return unchanged({ ...history, phase: 'standby', since: now });
  return starting(history, now, policy);
}

function starting(history: History, now: number, policy: RestartPolicy, before: readonly PartEffect[] = []): PartStep {
  if (policy.awaitsTurn === true) return { state: { ...history, phase: 'standby', since: now }, effects: before };
  return { state: { ...history, phase: 'starting', since: now }, effects: [...before, { type: 'spawn' }] };
}

/** One step. An input that does not apply to a state leaves it unchanged. */
export function stepPart(state: PartState, input: PartInput, now: number, policy: RestartPolicy): PartStep {
  switch (input.type) {
    case 'started':
      if (state.phase === 'stopping') {
        return { state: { ...state, pid: input.pid }, effects: [{ type: 'terminate', pid: input.pid }] };
      }
      if (state.phase !== 'starting') return unchanged(state);
      return { state: { ...historyOf(state), phase: 'running', pid: input.pid, since: now }, effects: [] };
    case 'connected':
      return unchanged(state.phase === 'running' ? { ...state, hasCrashed: false, givenUpFor: undefined } : state);
    case 'exited':
      return exited(state, { code: input.code, signal: input.signal, at: now }, input, policy);
    case 'spawnFailed':
      if (state.phase === 'stopping') return stopped(state, now);
      if (state.phase !== 'starting') return unchanged(state);
      return failed(historyOf(state), `cannot be started: ${input.message}`, now, []);
    case 'timeElapsed':
      if (state.phase === 'failed' && state.retry !== undefined) {
        const { at } = state.retry;
        return now < at
          ? { state, effects: [{ type: 'wakeAt', at }] }
          : unchanged({ ...state, retry: { at, isDue: true } });
      }
      if (state.phase !== 'waiting') return unchanged(state);
      if (now < state.until) return { state, effects: [{ type: 'wakeAt', at: state.until }] };
      return starting({ ...historyOf(state), restarts: state.restarts + 1 }, now, policy);
    case 'fellSilent':
      return { state, effects: state.phase === 'running' ? [{ type: 'kill', pid: state.pid }] : [] };
    case 'idle':
      if (state.phase !== 'running') return unchanged(state);
      return {
        state: { ...state, phase: 'stopping', isIdle: true, since: now },
        effects: [{ type: 'terminate', pid: state.pid }],
      };
    case 'needed':
      if (!startsWhenNeeded(state)) return unchanged(state);
      return {
        state: {
          ...historyOf(state),
          restarts: state.restarts + Number(state.phase === 'failed'),
          phase: 'starting',
          since: now,
        },
        effects: [{ type: 'spawn' }],
      };
    case 'stopRequested':
      return stopRequested(state, now);
  }
}

/** Whether it has no process, and the input `needed` would start one. */
export function startsWhenNeeded(state: PartState): boolean {
  return state.phase === 'standby' || (state.phase === 'failed' && state.retry?.isDue === true);
}

/** Whether nothing should wait for it. That also holds while a resident executor is tried again. */
export function isGivenUp(state: PartState): boolean {
  return state.phase === 'failed' || state.givenUpFor !== undefined;
}

/** Whether an executor has ended cleanly after some jobs, for example to free leaked memory. That is no crash. */
export function isRenewal({ code }: Pick<PartExit, 'code'>, { inJob, hasWorked }: WorkAtExit): boolean {
  return code === 0 && hasWorked === true && inJob !== true;
}

function exited(state: PartState, exit: PartExit, work: WorkAtExit, policy: RestartPolicy): PartStep {
  const now = exit.at;
  if (state.phase === 'stopping') {
    const reap: PartEffect[] = state.pid === null ? [] : [{ type: 'reapGroup', pid: state.pid }];
    if (state.isIdle === true) return { state: { ...historyOf(state), phase: 'standby', since: now }, effects: reap };
    const next = stopped({ ...state, lastExit: exit }, now);
    return { state: next.state, effects: [...reap, ...next.effects] };
  }
  if (state.phase !== 'running') return unchanged(state);
  const reap: PartEffect = { type: 'reapGroup', pid: state.pid };
  const before: History = { ...historyOf(state), lastExit: exit, hasCrashed: !isRenewal(exit, work) };
  if (!before.hasCrashed) {
    const history = { ...before, pauseMs: policy.firstPauseMs, restarts: state.restarts + 1 };
    return starting(history, now, policy, [reap]);
  }
  // The job is to blame, and the broker limits how often it runs. Other jobs need the executor back soon.
  if (work.inJob === true || work.isSignalled === true) return waiting(before, now + policy.firstPauseMs, now, reap);
  if (exit.code !== null && policy.finalCodes.includes(exit.code)) {
    return failed(before, `ended with exit code ${exit.code}, which a restart would not fix`, now, [reap]);
  }
  if (state.givenUpFor !== undefined) return failedForNow(before, state.givenUpFor, now, policy, reap);
  if (exit.code !== null && policy.slowCodes.includes(exit.code)) {
    return waiting(before, now + policy.slowPauseMs, now, reap);
  }
  const deaths = [...state.deaths, now].filter((at) => at > now - policy.windowMs);
  if (deaths.length > policy.maxDeaths) {
    const minutes = Math.round(policy.windowMs / 60_000);
    const reason = `died ${deaths.length} times within ${minutes} minutes`;
    if (policy.awaitsTurn === true) return failedForNow({ ...before, deaths }, reason, now, policy, reap);
    return failed({ ...before, deaths }, reason, now, [reap]);
  }
  const steady = now - state.since >= policy.steadyAfterMs;
  const pauseMs = steady ? policy.firstPauseMs : state.pauseMs;
  const history = { ...before, deaths, pauseMs: Math.min(pauseMs * 2, policy.maxPauseMs) };
  return waiting(history, now + pauseMs, now, reap);
}

function waiting(history: History, until: number, now: number, reap: PartEffect): PartStep {
  return { state: { ...history, phase: 'waiting', until, since: now }, effects: [reap, { type: 'wakeAt', at: until }] };
}

function stopRequested(state: PartState, now: number): PartStep {
  switch (state.phase) {
    case 'starting':
      return { state: { ...historyOf(state), phase: 'stopping', pid: null, since: now }, effects: [] };
    case 'running':
      return {
        state: { ...historyOf(state), phase: 'stopping', pid: state.pid, since: now },
        effects: [{ type: 'terminate', pid: state.pid }],
      };
    case 'waiting':
    case 'failed':
    case 'standby':
      return stopped(state, now);
    case 'stopping':
      return unchanged(state.isIdle === true ? { ...state, isIdle: false } : state);
    case 'stopped':
      return unchanged(state);
  }
}

function failed(history: History, reason: string, now: number, before: readonly PartEffect[]): PartStep {
  return {
    state: { ...history, phase: 'failed', reason, since: now },
    effects: [...before, { type: 'settled', outcome: 'failed' }],
  };
}

/** A model often fails only for as long as another program fills the GPU. */
function failedForNow(
  history: History,
  reason: string,
  now: number,
  policy: RestartPolicy,
  reap: PartEffect,
): PartStep {
  const at = now + Math.min(policy.windowMs, RETRY_GIVEN_UP_MS);
  return {
    state: { ...history, givenUpFor: reason, phase: 'failed', reason, retry: { at, isDue: false }, since: now },
    effects: [reap, { type: 'settled', outcome: 'failed' }, { type: 'wakeAt', at }],
  };
}

function stopped(state: PartState, now: number): PartStep {
  return {
    state: { ...historyOf(state), phase: 'stopped', since: now },
    effects: [{ type: 'settled', outcome: 'stopped' }],
  };
}

function unchanged(state: PartState): PartStep {
  return { state, effects: [] };
}

function historyOf(state: PartState): History {
  const { deaths, pauseMs, restarts, lastExit, hasCrashed, givenUpFor } = state;
  return { deaths, pauseMs, restarts, lastExit, hasCrashed, givenUpFor };
}
