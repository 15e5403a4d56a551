/**
 * Decides which resources a step may use while its parent runs. A step borrows the resources of the nearest ancestor
 * that holds any. This file counts only running work; step-queue.ts adds waiting work.
 */
import { wholeOfQueue } from '@reelhost/protocol';
import { GPU, GPU_GIB, withoutGpus } from '@reelhost/protocol/internal';
import { executionOf } from '../jobs/executions.js';
import type { Execution } from '../model/execution.js';
import type { ExecutionTerms, Job } from '../model/job.js';
import { countOf, type Needs, sharesOf, unitsOf } from '../model/needs.js';
import { type Choice, listShares, sumShares, without } from '../model/shares.js';
import { Budget, type Counts, EVERYTHING } from '../sharing/budget.js';
import { chooserOf, pickUnits } from '../sharing/choosers.js';
import { freeSlots } from '../sharing/coordinators.js';
import { needsOn } from '../sharing/policy.js';
import { lenderOf } from '../sharing/units.js';
import type { Core } from '../state.js';

/**
 * The executions of a step's parent and further ancestors, nearest first. Empty unless the job is a step or its part.
 */
export type Ancestors = readonly Execution[];

const NONE: Ancestors = [];

/**
 * Finds the running ancestors of a step. The parts of a step, such as its chunks, count as steps too, because the step
 * would otherwise wait for them for ever.
 */
export function ancestorsOf(core: Core, job: Job): Ancestors {
  const wholeId = wholeOfQueue(job.definition.queue);
  if (wholeId === undefined) return NONE;
  const found: Execution[] = [];
  let next = core.jobs.get(wholeId);
  while (next !== undefined) {
    const execution = executionOf(core, next);
    if (execution === null) break;
    found.push(execution);
    next = core.jobs.get(next.step?.parent ?? '');
  }
  return job.step !== null || (found.length > 1 && job.foreign !== 'submitted') ? found : NONE;
}

/** The ancestors that hold resources to lend. A job on a resident executor neither lends nor borrows. */
export function lendersAmong(ancestors: Ancestors, needs: Needs | null = null): Ancestors {
  if (needs?.shared !== undefined) return NONE;
  return ancestors.filter(
    ({ terms }) => Object.keys(terms.needs?.uses ?? {}).length > 0 && terms.needs?.shared === undefined,
  );
}

/**
 * Returns the job whose queue position `job` inherits, if any. A part, such as a chunk, always inherits the position of
 * the job that it belongs to. A step inherits its parent's position if the jobs ahead of it may be waiting for one of
 * its ancestors to end. That is assumed in these cases:
 *
 * - An ancestor holds resources that it can lend.
 * - An ancestor's executor also serves the step's task, and has no free slot.
 * - An ancestor's executor also serves the step's task, and the step needs nothing but a slot.
 */
export function positionSource(core: Core, job: Job): Job | undefined {
  const whole = core.jobs.get(wholeOfQueue(job.definition.queue) ?? '');
  if (job.step === null) return whole;
  const ancestors = ancestorsOf(core, job);
  // A disconnected executor is assumed to serve the task.
  const sharesSlots = ({ connection }: Execution): boolean =>
    connection?.tasks.has(job.definition.task) !== false &&
    (needsOn(core, job, connection) === null || (connection !== null && freeSlots(core, connection) <= 0));
  return lendersAmong(ancestors).length > 0 || ancestors.some(sharesSlots) ? whole : undefined;
}

/**
 * Explains why a step's ancestors keep it from ever getting its resources, or returns undefined if they do not. A step
 * may need at most what its lending ancestor holds. Otherwise two jobs could each hold one resource while their steps
 * wait for the other's.
 */
export function loanFault(core: Core, ancestors: Ancestors, needs: Needs | null): string | undefined {
  const [lender] = lendersAmong(ancestors, needs);
  const held = lender?.terms.needs?.uses;
  if (needs === null) return undefined;
  if (lender === undefined || held === undefined) return residentFault(core, ancestors, needs);
  const lendsCards = holdsCards(core, lender);
  const counted = Object.entries(lendsCards ? withoutGpus(needs.uses) : needs.uses);
  if (
    counted.every(([name, count]) => count <= countOf(held, name)) &&
    (!lendsCards || hasCardsFor(core, lender, needs))
  )
    return undefined;
  const listed = (uses: Needs['uses']): string =>
    Object.entries(uses)
      .map(([name, count]) => `${name}=${count}`)
      .join(', ');
  const advice = 'let the job hold all that its steps need, or nothing';
  return `needs ${listed(needs.uses)}, but its job holds only ${listed(held)}; ${advice}`;
}

function holdsCards(core: Core, { terms }: Execution): boolean {
  return core.policy.findsCards && unitsOf(terms.units, GPU).length > 0;
}

/** Whether a lender's cards could hold a step. The part of a card cannot be lent as a whole one. */
function hasCardsFor(core: Core, lender: Execution, needs: Needs): boolean {
  const uses = lender.terms.needs?.uses ?? {};
  const [card = ''] = unitsOf(lender.terms.units, GPU);
  const isPart = countOf(uses, GPU) === 0 && countOf(uses, GPU_GIB) < (core.policy.units.get(GPU)?.get(card) ?? 0);
  return !(isPart && countOf(needs.uses, GPU) > 0) && choiceToLend(core, lender, [], needs, GPU).fits;
}

/** Why a step cannot run beside its ancestors, if it or one of them is on a resident executor. */
function residentFault(core: Core, ancestors: Ancestors, needs: Needs): string | undefined {
  const shared = [...ancestors.map(({ terms }) => terms.needs), needs].find((each) => each?.shared)?.shared;
  if (shared === undefined) return undefined;
  const scarce = new Budget(core, (id) => ancestors.some(({ executionId }) => executionId === id)).scarce(needs);
  if (scarce.length === 0) return undefined;
  const rule = `nothing is lent to or by the resident executor ${shared.executor}`;
  return `needs ${scarce.join(' and ')}, which its job holds, and ${rule}; run the steps from a script without uses`;
}

/** The terms of the running steps that borrow from an execution. */
function loansOf(core: Core, { executionId }: Execution, counts: Counts): ExecutionTerms[] {
  const runs = [...core.holds.values()].map(({ run }) => run);
  return runs
    .filter((run) => counts(run.executionId) && lenderOf(core, run.terms) === executionId)
    .map(({ terms }) => terms);
}

/** The resources of which too little is left for a step. */
export function scarceForStep(core: Core, ancestors: Ancestors, needs: Needs, counts = EVERYTHING): string[] {
  const [lender] = lendersAmong(ancestors, needs);
  if (lender === undefined) return new Budget(core, counts).scarce(needs);
  const loans = loansOf(core, lender, counts);
  const all = [needs, ...loans.map((terms) => terms.needs)];
  return core.policy.resourcesOf(needs.uses).filter((name) => {
    if (name === GPU && holdsCards(core, lender)) return !choiceToLend(core, lender, loans, needs, name).fits;
    const held = countOf(lender.terms.needs?.uses ?? {}, name);
    if (all.reduce((sum, each) => sum + countOf(each?.uses ?? {}, name), 0) > held) return true;
    const isNamed = unitsOf(lender.terms.units, name).length === held;
    return isNamed && !choiceToLend(core, lender, loans, needs, name).fits;
  });
}

/** The shares that a step would borrow, as far as they are free. */
function choiceToLend(
  core: Core,
  lender: Execution,
  loans: readonly ExecutionTerms[],
  { uses }: Needs,
  name: string,
): Choice {
  const all = sharesOf(lender.terms.units, name);
  const free = without(all, sumShares(loans.map(({ units }) => sharesOf(units, name))));
  const choice = chooserOf(core, name, all, { ignoresReadings: true }).choose(free, { uses });
  return choice.fits ? choice : { ...choice, shares: new Map([...free].filter(([unit]) => choice.shares.has(unit))) };
}

/**
 * Returns what a step lacks because of running work: the whole host, a resource, or nothing. Unlike
 * {@link Budget.lack}, it lets the step run beside its ancestors and borrow their resources.
 */
export function stepShortage(
  core: Core,
  ancestors: Ancestors,
  needs: Needs | null,
  counts = EVERYTHING,
): 'host' | 'resource' | null {
  const isCompetitor = (id: string): boolean => counts(id) && !ancestors.some(({ executionId }) => executionId === id);
  for (const [id, { run }] of core.holds) if (run.terms.needs?.exclusive === true && isCompetitor(id)) return 'host';
  if (needs === null) return null;
  const running = needs.exclusive ? [...core.executions.keys(), ...core.holds.keys()] : [];
  if (running.some((id) => isCompetitor(id) && !onlyWaits(core, core.executions.get(id)))) return 'host';
  return scarceForStep(core, ancestors, needs, counts).length > 0 ? 'resource' : null;
}

/**
 * Whether an execution only waits for its steps or parts. It then does not block a whole-host step, because the
 * whole-host steps of two jobs would otherwise each wait for the other job.
 */
function onlyWaits(core: Core, execution: Execution | undefined): boolean {
  if (execution === undefined) return false;
  return core.coordinators.has(execution) ? !execution.isBusy : (execution.job.steps?.size ?? 0) > 0;
}

/** Picks the units for a starting job, from its lender if it has one, and otherwise from the host's free units. */
export function takeResources(
  core: Core,
  job: Job,
  needs: Needs,
  budget: Budget,
): Pick<ExecutionTerms, 'units' | 'lenders'> {
  const [lender] = lendersAmong(ancestorsOf(core, job), needs);
  if (lender === undefined) return { units: pickUnits(core, needs, budget.plannedShares(needs, job), job) };
  const loans = loansOf(core, lender, EVERYTHING);
  const picked = core.policy.resourcesOf(needs.uses).flatMap((name) => {
    const shares = listShares(choiceToLend(core, lender, loans, needs, name).shares);
    return shares.length === 0 ? [] : [[name, shares] as const];
  });
  return {
    units: picked.length === 0 ? undefined : Object.fromEntries(picked),
    lenders: [lender.executionId, ...(lender.terms.lenders ?? [])],
  };
}
