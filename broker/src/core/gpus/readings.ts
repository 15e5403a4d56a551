/**
 * Decides when the broker asks `nvidia-smi`, and takes the answers. It asks once at its start, then only while a job
 * holds or awaits a found card, and when a client inspects `gpus`. One query runs at a time.
 */
import { applyTransition, brokerError } from '../dispatch/settlement.js';
import type { Card, GpuReading } from '../model/gpus.js';
import { isFinal } from '../model/job.js';
import { Policy } from '../model/needs.js';
import { awaitsCards, hasCardWork, jobCapacityFault } from '../sharing/card-holders.js';
import { after, type Core, log } from '../state.js';
import { Attribution } from './attribution.js';

/** The pause between two queries. */
const POLL_MS = 2_000;
const BYTES_PER_MIB = 1_048_576;

/** Starts, plans or ends the queries. Call it after each dispatch. */
export function followCards(core: Core): void {
  const { gpus } = core;
  if (core.policy.gpus === undefined || gpus.isReading) return;
  if (gpus.readAt === null) return query(core);
  if (!hasCardWork(core)) {
    gpus.isCurrent = false;
    gpus.timer?.cancel();
    gpus.timer = null;
  } else if (!gpus.isCurrent && gpus.fault === null && awaitsCards(core)) query(core);
  else gpus.timer ??= after(core, gpus.readAt + POLL_MS - core.now.mono, () => query(core));
}

/** Queries for a person who looks at the cards, unless the last answer is recent. */
export function refreshCards(core: Core): void {
  const { isReading, readAt } = core.gpus;
  if (!isReading && (readAt === null || core.now.mono >= readAt + POLL_MS)) query(core);
}

function query(core: Core): void {
  const { gpus, policy } = core;
  gpus.timer?.cancel();
  gpus.timer = null;
  if (policy.gpus === undefined) return;
  gpus.isReading = true;
  core.effects.push({ kind: 'readGpus', query: policy.gpus });
}

export function gpusRead(core: Core, reading: GpuReading): void {
  const { gpus } = core;
  const fault = reading.kind === 'failed' ? reading.cause : null;
  if (fault !== null && fault !== gpus.fault) log(core, 'warn', 'gpus.failed', { reason: fault });
  const isNews = gpus.cards === null || gpus.fault !== null;
  gpus.fault = fault;
  gpus.isReading = false;
  gpus.readAt = core.now.mono;
  gpus.isCurrent = fault === null;
  core.dispatchWanted = true;
  if (reading.kind === 'failed') return;
  const attribution = new Attribution(core);
  const cards = reading.cards.map((card) => attribution.cardOf(card, reading.hidesPrograms === true));
  notePeaks(core, attribution.memoryByExecution(reading.cards));
  gpus.cards = new Map(cards.map((card) => [card.index, card]));
  gpus.whyNone = reading.whyNone;
  core.policy = new Policy(core.policy.source, gpus.cards);
  if (isNews) log(core, 'info', 'gpus.found', { cards: cards.map(titleOf) });
  refuseUnchecked(core);
}

function titleOf({ index, name }: Card): string {
  return `${index}: ${name}`;
}

function notePeaks(core: Core, used: ReadonlyMap<string, number>): void {
  const { peakMib } = core.gpus;
  for (const id of peakMib.keys()) if (!core.executions.has(id)) peakMib.delete(id);
  for (const [id, mib] of used) {
    const execution = core.executions.get(id);
    if (execution === undefined || execution.phase === 'detached' || mib <= (peakMib.get(id) ?? 0)) continue;
    peakMib.set(id, mib);
    const peak = { since: execution.startedAt, bytes: mib * BYTES_PER_MIB };
    core.effects.push({ kind: 'noteGpuPeak', jobId: execution.job.id, peak });
  }
}

/** Fails the jobs that would have been refused if the cards had been known, because they would wait for ever. */
function refuseUnchecked(core: Core): void {
  for (const id of core.gpus.unchecked) {
    const job = core.jobs.get(id);
    const fault = job && jobCapacityFault(core, job.definition);
    if (job === undefined || fault === undefined || isFinal(job.state) || job.state === 'executing') continue;
    applyTransition(core, job, { to: 'discarded', error: brokerError('no_resource', fault) });
  }
  core.gpus.unchecked.clear();
}
