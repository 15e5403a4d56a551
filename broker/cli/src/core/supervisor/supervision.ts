/**
 * Decides when a component of `reelhost up` is restarted and when it is given up. This module is pure: the time is an
 * argument, and up/components/supervisor.ts carries out the effects. A component never runs twice at once, and never
 * starts after its stop was requested.
 *
 * Order of events: begin → spawn → started → exited → (backoff) → timeElapsed → spawn …
 * After finished jobs: exited with code 0 → spawn …
 * Without work: idle → stopping → exited → standby → needed → spawn …
 * A resident executor that keeps dying: failed → timeElapsed → needed → spawn → exited → failed …, until it connects.
 * At the end: stopRequested → stopping → exited → stopped.
 */
import { ExitCode } from '@reelhost/daemon/process/exit-codes';

/** When the supervisor restarts a component, and when it gives up. Durations are in milliseconds. */
export interface RestartPolicy {
  /** The backoff before the first restart. It doubles with every crash, up to `maxPauseMs`. */
  readonly firstPauseMs: number;
  readonly maxPauseMs: number;
  /** A component that has run this long counts as healthy again, so its backoff is reset. */
  readonly steadyAfterMs: number;
  /** A component that crashes more often than this within `windowMs` is given up. */
  readonly maxDeaths: number;
  readonly windowMs: number;
  /** Exit codes that another start would not change: wrong usage, lock held, not paired, wrong configuration. */
  readonly finalCodes: readonly number[];
  /** Exit codes whose cause may disappear, such as a missing folder. The component is retried every `slowPauseMs`. */
  readonly slowCodes: readonly number[];
  readonly slowPauseMs: number;
  /** The component never starts by itself, but waits on standby until it is needed. */
  readonly awaitsTurn?: boolean;
}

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

/** The longest backoff before a resident executor that was given up may try again. A shorter `windowMs` replaces it. */
const RETRY_GIVEN_UP_MS = 120_000;

/**
 * Adapts a policy so that a watch or a user's executor that cannot work yet (exit code 78) is retried later. Built-in
 * executors do not need this, because they report a fault instead of exiting.
 */
export function policyForExecutors(policy: RestartPolicy): RestartPolicy {
  const { badConfig } = ExitCode;
  return { ...policy, finalCodes: policy.finalCodes.filter((code) => code !== badConfig), slowCodes: [badConfig] };
}

/** How a process ended. Exactly one of `code` and `signal` is null. */
export interface PartExit {
  readonly code: number | null;
  readonly signal: string | null;
  readonly at: number;
}

/** What is known about an executor's process that has exited. */
export interface WorkAtExit {
  /** The process had a job when it exited. */
  readonly inJob?: boolean;
  /** The process had finished at least one job. */
  readonly hasWorked?: boolean;
  /** The process that runs all command tasks got a stop signal that `up` did not send, possibly from a job. */
  readonly isSignalled?: boolean;
}

interface History {
  /** The times of the component's crashes within the last `windowMs`, oldest first. */
  readonly deaths: readonly number[];
  readonly pauseMs: number;
  readonly restarts: number;
  readonly lastExit: PartExit | null;
  /** The component's last process has crashed, and no later one has connected to the broker. */
  readonly hasCrashed: boolean;
  /**
   * Why a resident executor was given up. Such an executor is still retried, but counts as given up until a new process
   * connects to the broker.
   */
  readonly givenUpFor?: string | undefined;
}

/** The next retry of a component that was given up. Once the retry is due, the component starts when it is needed. */
interface Retry {
  readonly at: number;
  readonly isDue: boolean;
}

/** The state of a component. `since` is the time of the last change. */
export type PartState = History & { readonly since: number } & (
    | { readonly phase: 'starting' }
    | { readonly phase: 'running'; readonly pid: number }
    | { readonly phase: 'waiting'; readonly until: number }
    | { readonly phase: 'failed'; readonly reason: string; readonly retry?: Retry }
    | { readonly phase: 'stopping'; readonly pid: number | null; readonly isIdle?: boolean }
    | { readonly phase: 'standby' }
    | { readonly phase: 'stopped' }
  );

/** What can happen to a component. */
export type PartInput =
  | { readonly type: 'started'; readonly pid: number }
  | { readonly type: 'connected' }
  | ({ readonly type: 'exited'; readonly code: number | null; readonly signal: string | null } & WorkAtExit)
  | { readonly type: 'spawnFailed'; readonly message: string }
  | { readonly type: 'timeElapsed' }
  /** The process runs, but no longer answers. */
  | { readonly type: 'fellSilent' }
  /** The component is to be stopped until it is needed. */
  | { readonly type: 'idle' }
  /** The owner has paused a component that has no process, so it is not restarted until it is needed. */
  | { readonly type: 'paused' }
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

/** Returns the first state of a component. With `onStandby` it starts when it is needed, instead of now. */
export function beginPart(now: number, policy: RestartPolicy, onStandby = false): PartStep {
  const history = { deaths: [], pauseMs: policy.firstPauseMs, restarts: 0, lastExit: null, hasCrashed: false };
  if (onStandby) return unchanged({ ...history, phase: 'standby', since: now });
  return starting(history, now, policy);
}

function starting(history: History, now: number, policy: RestartPolicy, before: readonly PartEffect[] = []): PartStep {
  if (policy.awaitsTurn === true) return { state: { ...history, phase: 'standby', since: now }, effects: before };
  return { state: { ...history, phase: 'starting', since: now }, effects: [...before, { type: 'spawn' }] };
}

/** Applies one input to a component. An input that does not apply to its state leaves that unchanged. */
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
    case 'paused':
      if (state.phase !== 'waiting' && state.phase !== 'failed') return unchanged(state);
      return unchanged({ ...historyOf(state), hasCrashed: false, givenUpFor: undefined, phase: 'standby', since: now });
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

/** Whether the component has no process, and the input `needed` would start one. */
export function startsWhenNeeded(state: PartState): boolean {
  return state.phase === 'standby' || (state.phase === 'failed' && state.retry?.isDue === true);
}

/** Whether the component was given up, so that nothing should wait for it. This also holds during its retries. */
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
  // Restart after the shortest backoff, because a job may have caused the exit and other jobs need the executor. The
  // broker limits the attempts of such a job.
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

/**
 * Gives a resident executor up, but schedules a retry, because the cause is often temporary, such as another program
 * that fills the GPU's memory.
 */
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
