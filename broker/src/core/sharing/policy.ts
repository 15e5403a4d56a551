/** Applies the owner's policy to executors and their work. docs/reference/local-protocol.md, Sharing a host. */

import { keepLeftover, takeHold } from '../jobs/holds.js';
import type { Execution } from '../model/execution.js';
import { type ExecutionTerms, endsSession, type Job } from '../model/job.js';
import { mergeNeeds, type Needs, NO_RULES, Policy } from '../model/needs.js';
import { allowedSilenceMs, attributesOf, type Peer } from '../model/peer.js';
import { processNeeds } from '../model/resident.js';
import { type Core, type RequestRef, refuse, reply } from '../state.js';
import { awaitNewTasks } from './awaited-tasks.js';
import { executorNeeds } from './file-ops.js';
import { reconcileKeptOps } from './kept-ops.js';
import { forgetRemovedExecutors } from './paused-executors.js';
import { registryChanged } from './registry.js';
import { followPauses, reconcileStandby, timeIdleness } from './standby.js';

/** Handles `reload_policy`. Nothing that runs is stopped, even if a resource has shrunk. */
export function reloadPolicy(core: Core, peer: Peer, request: RequestRef): void {
  readGate(core);
  const policy = core.world.reloadPolicy();
  if (typeof policy === 'string') return refuse(core, peer, request, 'invalid_policy', policy);
  const before = core.policy;
  core.policy = new Policy(policy, core.gpus.cards);
  for (const each of core.peers.values()) identify(core, each);
  reconcileKeptOps(core, before);
  forgetRemovedExecutors(core, before);
  reconcileStandby(core);
  for (const { placeholder } of core.standby.values()) identify(core, placeholder);
  awaitNewTasks(core, before);
  for (const placeholder of core.awaitedTasks.values()) identify(core, placeholder);
  for (const execution of core.executions.values()) renewTerms(core, execution);
  registryChanged(core);
  reply(core, peer, 'accepted', request.request_id, '');
}

export function readGate(core: Core): void {
  core.isPaused = core.world.isPaused();
  core.dispatchWanted = true;
  const before = JSON.stringify(core.pauses);
  core.pauses = core.world.pauses();
  if (JSON.stringify(core.pauses) !== before) followPauses(core);
}

/**
 * Sets a connection's executor name, rules and slots from the policy. A connection that the policy no longer names
 * keeps its last rules until it ends.
 */
export function identify(core: Core, peer: Peer): void {
  for (const [name, rules] of core.policy.executors) {
    const key = peer.isPlaceholder ? peer.name : peer.runtimeId;
    if (peer.socket === null ? name !== key : rules.socket !== peer.socket) continue;
    peer.name = name;
    peer.rules = rules;
  }
  peer.maxConcurrency = Math.min(peer.offeredSlots, peer.rules.max_concurrency ?? peer.offeredSlots);
  // Disable prefetching if the policy allows fewer slots than the executor has. The executor would start a prefetched
  // job at once in a spare slot, and so exceed that limit.
  if (peer.maxConcurrency < peer.offeredSlots) peer.prefetch = 0;
  timeIdleness(core, peer);
}

export function isDraining(core: Core, peer: Peer): boolean {
  return core.draining || core.policy.draining || peer.rules.draining === true || peer.isSpoiled;
}

/** The needs of a job on this executor, including those that the policy adds for its task and for the executor. */
export function needsOn(core: Core, job: Job, peer: Peer | null): Needs | null {
  const shared = peer === null ? null : sharedNeeds(core, peer);
  if (endsSession(job)) return peer?.isPlaceholder === true ? shared : null;
  const { task, needs } = job.definition;
  const ofExecutor = mergeNeeds(executorNeeds(core, job, peer), shared);
  return mergeNeeds(mergeNeeds(needs, (core.policy.tasks.get(task) ?? NO_RULES).needs), ofExecutor);
}

/** The resources that a resident executor's process holds, or would hold once loaded. Null for any other executor. */
function sharedNeeds(core: Core, { name, rules }: Peer): Needs | null {
  if (name === null || rules.resident_id === undefined) return null;
  return processNeeds(name, core.residents.get(name)?.load?.uses ?? rules.needs?.uses ?? {});
}

export function termsOf(
  core: Core,
  job: Job,
  peer: Peer,
  needs: Needs | null,
  parent: string | undefined,
): ExecutionTerms {
  const { name, identity, mark } = peer;
  const silenceMs = allowedSilenceMs(peer);
  const excused = isDraining(core, peer);
  const software = peer.software ?? undefined;
  const outlives = needs !== null && attributesOf(peer, job.definition.task)['outlivesExecutor'] === true;
  return { name, software, silenceMs, excused, needs, identity, mark, parent, outlives };
}

/**
 * Applies the current policy to an execution. The execution gains any newly required resources, and keeps its old ones
 * and their units.
 */
export function renewTerms(core: Core, execution: Execution): void {
  const { job, connection: peer, terms: before } = execution;
  if (peer === null) return;
  const needs = before.hasCoordinated ? null : mergeNeeds(before.needs, needsOn(core, job, peer));
  const renewed = termsOf(core, job, peer, needs, before.parent);
  const terms = {
    ...renewed,
    outlives: renewed.outlives || before.outlives,
    units: before.units,
    lenders: before.lenders,
    limit: before.limit,
    hasCoordinated: before.hasCoordinated,
    hasOutcome: before.hasOutcome,
  };
  if (JSON.stringify(terms) === JSON.stringify(before)) return;
  execution.terms = terms;
  if (terms.needs !== null) takeHold(core, execution);
  if (execution.phase === 'detached') keepLeftover(core, execution);
  else core.records.jobs.add(job);
  core.dispatchWanted = true;
}

export function queueLimit({ policy, settings }: Core, queue: string): number {
  const byFlag = Object.hasOwn(settings.queues, queue) ? settings.queues[queue] : undefined;
  return policy.queues.get(queue) ?? byFlag ?? settings.queueConcurrency;
}
