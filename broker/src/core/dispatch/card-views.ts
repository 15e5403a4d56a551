/** Builds the views of the host's cards for `inspect`, and explains why a job waits for one. It changes no state. */
import { gibOf, MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import { GPU, type GpusView } from '@reelhost/protocol/internal';
import { type Card, sharesOfCard } from '../model/gpus.js';
import { NO_JOB } from '../model/hold.js';
import type { Job } from '../model/job.js';
import { countOf, type Needs } from '../model/needs.js';
import { listShares, type Shares } from '../model/shares.js';
import { CardChoice, cardRequest } from '../sharing/card-choice.js';
import { cardHolders } from '../sharing/card-holders.js';
import { freeShares, listedShares } from '../sharing/units.js';
import type { Core } from '../state.js';

const SHOWN_PROGRAMS = 5;

export const UNANSWERED = 'nvidia-smi to report on the GPUs';

type Wait = { readonly message: string; readonly jobs: string[] };

/** Lists a found card once, and any other unit once for each share. */
export function shownUnits(core: Core, name: string, shares: Shares): string[] {
  return core.policy.isCards(name)
    ? [...shares].flatMap(([unit, count]) => (count > 0 ? unit : []))
    : listShares(shares);
}

export function gpusView(core: Core): GpusView | undefined {
  const { gpus, policy, now } = core;
  if (policy.gpus === undefined) return undefined;
  const holders = cardHolders(core);
  const cards = [...(gpus.cards?.values() ?? [])].map((card) => ({
    index: card.index,
    name: card.name,
    total_mib: card.totalMib,
    used_mib: card.usedMib,
    foreign_mib: card.foreign.mib,
    foreign_programs: card.foreign.programs.slice(0, SHOWN_PROGRAMS),
    holders: holders.flatMap(({ shares, hold, resident }) => {
      const count = shares.get(card.index);
      const gib = policy.findsCards && count !== undefined && count < sharesOfCard(card) ? count : null;
      return count === undefined
        ? []
        : { job_id: hold?.jobId ?? NO_JOB, task: hold?.task ?? `executor ${resident}`, gib };
    }),
  }));
  return {
    found: policy.findsCards,
    asking: gpus.isReading,
    age_ms: gpus.readAt === null ? null : Math.round(now.mono - gpus.readAt),
    cards,
    fault: gpus.fault ?? undefined,
    why_none: gpus.cards?.size === 0 ? gpus.whyNone : undefined,
    visible_devices: policy.gpus.visible_devices,
  };
}

/** @param ours how the job waits for the host's own work */
export function cardWait(core: Core, job: Job, needs: Needs, ours: Wait): Wait {
  const { fault, isCurrent, cards } = core.gpus;
  if (fault !== null) return { message: `the GPUs to answer again: ${fault}`, jobs: [] };
  if (!isCurrent) return { message: UNANSWERED, jobs: [] };
  const choice = new CardChoice(core, listedShares(core, GPU));
  const request = cardRequest(core, needs, job);
  const { forced, others, count } = choice.options(request);
  const candidates = [...forced, ...(count > 0 ? others : [])];
  const free = freeShares(core, GPU);
  const filled = candidates.filter((each) => choice.isFilled(each, free, request));
  const [emptiest] = filled.flatMap(({ unit }) => cards?.get(unit) ?? []).sort((a, b) => leftGib(b) - leftGib(a));
  if (emptiest === undefined) return ours;
  const isWhole = countOf(needs.uses, GPU) > 0 || filled.some((each) => each.unit === emptiest.index && each.isWhole);
  const change = countOf(needs.uses, GPU) > 0 ? 'gpu_gib in place of gpu' : 'a smaller gpu_gib';
  const left = leftGib(emptiest);
  const advice = isWhole && left > 0 ? `; to run beside it, use ${change} (${left} GiB are left)` : '';
  const text = `GPU ${emptiest.index}, where ${foreignText(emptiest)}`;
  return filled.length === candidates.length || ours.jobs.length === 0
    ? { message: `${text}${advice}`, jobs: [] }
    : { ...ours, message: `${ours.message}, or ${text}${advice}` };
}

function leftGib({ totalMib, foreign }: Card): number {
  return Math.max(0, gibOf((totalMib ?? 0) - foreign.mib));
}

function foreignText(card: Card): string {
  const { mib, programs } = card.foreign;
  const gib = (size: number): string => (size / MIB_PER_GIB).toFixed(1);
  const size = `of ${sharesOfCard(card)} GiB`;
  const [largest] = programs;
  if (largest === undefined) return `other programs use ${gib(mib)} ${size}`;
  const program = `${largest.name.slice(largest.name.lastIndexOf('/') + 1)} (pid ${largest.pid})`;
  const isAlone = largest.mib !== null && gibOf(mib - largest.mib) === 0;
  return `${program} ${isAlone ? 'uses' : 'and other programs use'} ${gib(mib)} ${size}`;
}
