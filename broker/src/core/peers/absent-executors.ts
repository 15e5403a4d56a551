/**
 * Handles executors that have disconnected or do not answer. When a connection closes, each of its executions either
 * waits for the executor to reconnect or is interrupted.
 *
 * An executor that stays connected but stops answering gets no new jobs, and its jobs are interrupted as after a crash.
 * Their executions keep their slots and sessions until the executor reports their end or is gone, because the work may
 * still be running.
 */

import type { ResumeEntry } from '@reelhost/protocol';
import { applyTransition, endExecution, interrupt, interruptedTransition } from '../dispatch/settlement.js';
import { renewTimeLimit } from '../dispatch/time-limits.js';
import { hasEnded, stopExecution } from '../jobs/executions.js';
import { awaitEnd, isAwaited, releaseHold } from '../jobs/holds.js';
import { markForeign, mayServe } from '../jobs/ownership.js';
import { forgetWatches } from '../jobs/subscribers.js';
import type { Execution } from '../model/execution.js';
import { isSameProcess } from '../model/identity.js';
import { reservationOf } from '../model/job.js';
import { isExecutorOf, loggedName, type Peer } from '../model/peer.js';
import { watchPinnedSessions } from '../sessions/sessions.js';
import { renewTerms } from '../sharing/policy.js';
import { endStandby, registryChanged, withdraw } from '../sharing/registry.js';
import { reconcileStandby } from '../sharing/standby.js';
import { after, type Core, log, loggedIds, type RequestOf, reply } from '../state.js';
import { endSpoiledProcess } from './spoiled-executors.js';

/**
 * How often to check whether a disconnected executor's process is alive, while the broker waits for it to reconnect.
 */
const DISCONNECTED_POLL_MS = 200;
/**
 * The delay before the first check of whether a disconnected executor has died. A killed process closes its sockets a
 * moment before it is gone.
 */
const FIRST_DISCONNECTED_POLL_MS = 30;
/** How long the jobs of an executor named in the policy wait for its supervisor to report why it exited. */
const EXIT_REPORT_MS = 2000;
const SILENCE_ADVICE =
  '; if its jobs block it that long, raise max_silence_sec in its [[executor]] block, or the max silence in its SDK';
/**
 * Matches the built-in executors for queued commands, `[[task]]` blocks and offered tasks. They have no `[[executor]]`
 * block in which the owner could set `max_silence_sec`.
 */
const WITHOUT_BLOCK = /^reelhost-executor-(?:command|fleet|offers)\//;

/** Handles the end of a connection. Its slots are gone at once, but its executions may be resumed. */
export function peerClosed(core: Core, peer: Peer): void {
  peer.closed = true;
  core.peers.delete(peer.id);
  peer.helloTimer?.cancel();
  forgetWatches(core, peer);
  core.registrySubscribers.delete(peer);
  core.endWatchers.delete(peer);
  for (const task of [...peer.tasks.keys()]) withdraw(core, peer, task);
  peer.idleTimer?.cancel();
  if (peer.isRetired) reconcileStandby(core);
  excusePrefetched(core, peer);
  if (peer.name !== null && peer.inFlight > 0 && !peer.hasExited) core.jobsAtExit.set(peer.name, peer.inFlight);
  for (const hold of core.holds.values()) if (hold.connection === peer) awaitEnd(core, hold);
  for (const execution of core.executions.values()) {
    if (execution.connection !== peer) continue;
    execution.connection = null;
    const { extension, phase, terms, cause } = execution;
    const reportMs = terms.name === null || terms.excused || cause !== null ? 0 : EXIT_REPORT_MS;
    if (phase === 'detached' || (!extension && reportMs === 0)) interrupt(core, execution);
    else waitForExecutor(core, execution, reportMs);
    if (peer.hasExited && !extension) releaseHold(core, execution.executionId);
  }
  core.dispatchWanted = true;
  if (peer.mode === 'worker' || peer.mode === 'embedded') {
    registryChanged(core);
    watchPinnedSessions(core, peer);
  }
}

/**
 * Exempts a lost executor's prefetched jobs from `max_interruptions` if they had not started, because they cannot have
 * made the executor crash or hang.
 */
function excusePrefetched(core: Core, peer: Peer): void {
  if (peer.inFlight <= peer.maxConcurrency) return;
  const own = [...core.executions.values()].filter(({ connection }) => connection === peer);
  for (const execution of own.slice(peer.maxConcurrency)) {
    if (!execution.started) execution.terms = { ...execution.terms, excused: true };
  }
}

/**
 * Waits for a disconnected executor to reconnect and resume an execution, and interrupts the execution if the time for
 * that runs out. If the executor is dead or cannot resume executions, the wait ends after about `leastMs`.
 */
export function waitForExecutor(core: Core, execution: Execution, leastMs = 0): void {
  execution.awaySince = core.now.mono;
  const earliest = core.now.mono + leastMs;
  const until = core.now.mono + Math.max(core.settings.resumeWindowMs, execution.terms.silenceMs);
  const poll = (): void => {
    const gone = core.now.mono >= earliest && hasEnded(core, execution);
    if (gone || core.now.mono >= until) return interrupt(core, execution);
    execution.away = after(core, Math.min(until - core.now.mono, DISCONNECTED_POLL_MS), poll);
  };
  execution.away = after(core, FIRST_DISCONNECTED_POLL_MS, poll);
}

/** Handles `executor_exited`. It may come before or after the end of the executor's connection. */
export function executorExited(core: Core, supervisor: Peer, request: RequestOf<'executor_exited'>): void {
  const { name, reason, stderr } = request;
  const finished = core.finishedJobs.get(name) ?? 0;
  core.finishedJobs.delete(name);
  let jobs = core.jobsAtExit.get(name) ?? 0;
  core.jobsAtExit.delete(name);
  // `reelhost up` sends no `executor_exited` when an executor goes on standby, so this one failed or is being replaced.
  endStandby(core, name);
  endSpoiledProcess(core, name);
  for (const execution of core.executions.values()) {
    if (execution.terms.name !== name || !mayServe(core, supervisor, execution.job)) continue;
    execution.cause = reason;
    execution.stderr = stderr;
    if (execution.connection !== null) {
      execution.connection.hasExited = true;
      jobs++;
    } else if (execution.pid === null || hasEnded(core, execution)) interrupt(core, execution);
  }
  for (const [id, { run }] of core.holds) {
    if (run.terms.name === name && run.pid === null && !core.executions.has(id)) releaseHold(core, id);
  }
  reply(core, supervisor, 'exit_noted', request.request_id, `,"jobs":${jobs},"finished":${finished}`);
}

/** Moves an execution to the connection on which its executor has returned, if the broker still wants its report. */
export function resumeExecution(core: Core, peer: Peer, entry: ResumeEntry): void {
  const execution = core.executions.get(entry.execution_id);
  if (execution === undefined || reservationOf(entry.execution_id) !== entry.reservation_id) return;
  if (execution.runtimeId !== peer.runtimeId || !mayServe(core, peer, execution.job)) return;
  if (execution.phase === 'detached' && !isAwaited(execution.terms)) return;
  // Only the same executor process may take over an execution from a connection that is still open.
  if (execution.connection !== null && execution.terms.identity !== peer.identity) return;
  if (execution.connection !== null) execution.connection.inFlight--;
  if (peer.isForeign && execution.phase !== 'detached') markForeign(core, execution.job, 'served');
  execution.away?.cancel();
  execution.connection = peer;
  execution.awaySince = null;
  execution.pid = peer.pid;
  execution.started = true;
  peer.inFlight++;
  // The job's steps could not start while its executor was disconnected.
  core.dispatchWanted = true;
  renewTerms(core, execution);
  // After a restart of the broker the execution has no timer, so start one with the rest of the job's timeout. If the
  // timeout should stay paused, the executor says so with `held` in a new progress message.
  if (execution.timeLimit === null) renewTimeLimit(core, execution, false);
  const { runtimeId } = peer;
  log(core, 'info', 'execution.resumed', { ...loggedIds(core, execution.job), runtimeId, state: entry.state });
}

/**
 * Ends the executions that a reconnected executor did not list in `resume`. A job is requeued if the same process has
 * reconnected and never reported it as started, because the job then never arrived. Other jobs are interrupted.
 */
export function endForgotten(core: Core, peer: Peer): void {
  for (const execution of core.executions.values()) {
    if (execution.connection !== null || !isExecutorOf(peer, execution)) continue;
    // Check the peer's user, because any peer can claim an executor's name and pid.
    if (!mayServe(core, peer, execution.job)) continue;
    if (execution.phase === 'running' && !execution.started && isSameProcess(execution.terms.identity, peer.identity)) {
      endExecution(core, execution, { to: 'available' });
    } else interrupt(core, execution);
  }
}

/** Interrupts the jobs of an executor that has not answered a `ping` in time, and was last seen `silentMs` ago. */
export function executorSilent(core: Core, peer: Peer, silentMs: number): void {
  if (peer.silentSince !== null) return;
  peer.silentSince = core.now.mono - silentMs;
  excusePrefetched(core, peer);
  core.dispatchWanted = true;
  log(core, 'warn', 'executor.silent', {
    name: loggedName(peer),
    runtimeId: peer.runtimeId,
    peerPid: peer.pid,
    silentMs,
  });
  const advice = WITHOUT_BLOCK.test(peer.software ?? '') ? '' : SILENCE_ADVICE;
  for (const execution of core.executions.values()) {
    if (execution.connection !== peer || execution.phase === 'detached') continue;
    execution.cause = `was silent for ${Math.round(silentMs / 1000)} s${advice}`;
    applyTransition(core, execution.job, interruptedTransition(core, execution));
    stopExecution(core, execution, 'cancel');
  }
  watchPinnedSessions(core, peer);
  registryChanged(core);
}

export function executorSeen(core: Core, peer: Peer): void {
  if (peer.silentSince === null) return;
  const silentMs = Math.round(core.now.mono - peer.silentSince);
  log(core, 'info', 'executor.heard', {
    name: loggedName(peer),
    runtimeId: peer.runtimeId,
    peerPid: peer.pid,
    silentMs,
  });
  peer.silentSince = null;
  core.dispatchWanted = true;
  registryChanged(core);
}
