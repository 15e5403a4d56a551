/**
 * Ends a step with its owner, which is the process that requested it with `owns_steps`. The script takes the death of
 * that process for the step's end, and may start a fallback whose files the step would overwrite.
 *
 * A closed connection proves no death, because the owner may be suspended or reconnecting. So the broker polls the
 * process while it is disconnected, and after its own restart. If the script is being ended too, no fallback follows,
 * and the step keeps its time to save.
 */

import { backoffMs } from '@reelhost/daemon/backoff';
import type { Hello } from '@reelhost/protocol';
import { executionOf, stopExecution } from '../jobs/executions.js';
import { findJob } from '../lookup.js';
import type { Hold } from '../model/hold.js';
import type { HostProcess } from '../model/identity.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type StepOwner, stepTitle } from '../model/step-record.js';
import { after, type Core, isDead, log } from '../state.js';
import { belongsTo, executionsWithin } from '../steps/step-records.js';
import { noteMissingStep } from '../steps/unfinished-steps.js';
import { abortSteps, stepInterruption } from './settlement.js';

/** The first poll comes quickly, because a dying process closes its socket only a moment before it is gone. */
const POLL = { firstMs: 2, maxMs: 100 };

const keyOf = ({ pid, mark }: HostProcess): string => `${pid}:${mark}`;

/** Handles a `hello` with `owns_steps`. */
export function ownerConnected(core: Core, peer: Peer, { pid, pid_namespace: namespace }: Hello): void {
  const { processes } = core.world;
  const found = pid === undefined ? null : processes.find(pid, namespace ?? null);
  if (found === null) return;
  const init = found.pid === pid ? null : processes.find(1, namespace ?? null);
  // If the owner is itself the first process, no script runs in its namespace.
  peer.stepOwner = init === null || init.pid === found.pid ? found : { ...found, init };
  core.stepOwners.get(keyOf(found))?.timer?.cancel();
}

/** Registers a step with its owner, if it has one. */
export function addOwnedStep(core: Core, { id, step }: Job): void {
  if (step?.owner === undefined) return;
  const owner = core.stepOwners.get(keyOf(step.owner)) ?? { process: step.owner, stepIds: new Set(), timer: null };
  core.stepOwners.set(keyOf(step.owner), owner);
  owner.stepIds.add(id);
}

/** Handles the end of any connection. */
export function ownerDisconnected(core: Core, { stepOwner }: Peer): void {
  const owner = stepOwner && core.stepOwners.get(keyOf(stepOwner));
  if (owner !== undefined) poll(core, owner);
}

/** Checks the owners of all steps that may still run. Call it after the broker has restored its state. */
export function restoreOwners(core: Core): void {
  const stopping = [...core.holds.values()].flatMap(({ jobId }) => knownJob(core, jobId) ?? []);
  for (const job of [...core.jobs.values(), ...stopping]) addOwnedStep(core, job);
  for (const owner of core.stepOwners.values()) poll(core, owner);
}

/** Checks the owners of a job's unfinished steps now, because the job's report may overtake their closed connections. */
export function checkOwners(core: Core, { steps }: Job): void {
  for (const job of [...(steps ?? [])]) {
    const owner = job.step?.owner;
    if (owner !== undefined && !core.world.processes.isRunning(owner)) endOrphan(core, job);
  }
}

/** Whether a job's attempt is over or being ended, as by a cancel, a timeout, or a stop or the death of its executor. */
export function isAttemptEnding(core: Core, id: string): boolean {
  const job = core.jobs.get(id);
  const execution = job === undefined ? null : executionOf(core, job);
  if (execution?.phase !== 'running' || execution.isEnding) return true;
  return isDead(core, execution.pid, execution.terms.mark) || core.world.hasEndingMarker(id);
}

function poll(core: Core, owner: StepOwner, polls = 0): void {
  owner.timer?.cancel();
  const steps = [...owner.stepIds].flatMap((id) => knownJob(core, id) ?? []).filter((job) => mayRun(core, job));
  if (steps.length > 0 && core.world.processes.isRunning(owner.process)) {
    owner.timer = after(core, backoffMs(POLL, polls), () => poll(core, owner, polls + 1));
    return;
  }
  core.stepOwners.delete(keyOf(owner.process));
  for (const job of steps) endOrphan(core, job);
}

function mayRun(core: Core, job: Job): boolean {
  return !isFinal(job.state) || (job.state === 'cancelled' && holdsWithin(core, job).length > 0);
}

/** Ends a step whose owner has died, with the steps nested in it. */
function endOrphan(core: Core, job: Job): void {
  const kills = !isAttemptEnding(core, job.step?.parent ?? '');
  // Send the kill before the cancel, so that no handler of SIGTERM gets to write anything.
  if (kills) {
    log(core, 'info', 'job.log', { jobId: job.id, msg: "killing the step, because the step's command has died" });
    for (const execution of executionsWithin(core, job))
      if (execution.terms.hasOutcome !== true) stopExecution(core, execution, 'cancel', true);
  }
  if (!isFinal(job.state)) noteIfForgotten(core, job);
  if (!isFinal(job.state)) abortSteps(core, [job], stepInterruption('its command has died'));
  for (const hold of kills ? holdsWithin(core, job) : []) {
    hold.isKilled = true;
    const connection = [...core.peers.values()].find((peer) => peer === hold.connection) ?? null;
    stopExecution(core, { connection, executionId: hold.run.executionId }, 'cancel', true);
  }
}

/**
 * Keeps a job from succeeding if its step's owner has died with its PID namespace. The kernel kills what a script in a
 * container leaves behind, so that death does not show that the script has given the step up.
 */
function noteIfForgotten(core: Core, { step }: Job): void {
  if (step?.owner?.init === undefined || !core.world.processes.isExiting(step.owner.init)) return;
  const parent = core.jobs.get(step.parent);
  const execution = parent === undefined ? null : executionOf(core, parent);
  const text = `the PID namespace of its ${stepTitle(step)} ended before that step; let the script wait for it`;
  if (execution !== null) noteMissingStep(core, execution, text);
}

/** The holds of the executions of a step and its nested steps that may still run and have reported no outcome. */
function holdsWithin(core: Core, whole: Job): Hold[] {
  return [...core.holds.values()].filter(({ jobId, run: { terms } }) => {
    const job = terms.parent === undefined || terms.hasOutcome ? undefined : knownJob(core, jobId);
    return job !== undefined && belongsTo(job, whole);
  });
}

function knownJob(core: Core, id: string): Job | undefined {
  const job = findJob(core, id);
  return job === null || job === 'expired' ? undefined : job;
}
