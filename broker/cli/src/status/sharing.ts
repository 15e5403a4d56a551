/** Reads and formats who holds and awaits the host's resources, and which schedules fire next. */

import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import type { DemandView, ResourcesView } from '@reelhost/protocol';
import { GPU, type GpusView, sharesByUnit } from '@reelhost/protocol/internal';
import { inspect } from '../client/connect/connection.js';
import { freshGpus } from '../client/connect/gpus.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import { findHolder } from '../client/jobs/history.js';
import { jobName } from '../client/jobs/job-names.js';
import { readSchedules } from '../client/jobs/schedule-list.js';
import { formatDuration, formatMoment } from '../terminal/amounts.js';
import { type Colors, plain } from '../terminal/terminal.js';
import { gpuLines } from './gpus.js';

const SHOWN = 3;
const INDENT = ' '.repeat(10);

export interface ScheduleStatus {
  readonly id: string;
  readonly task: string;
  /** When the schedule fires next, in Unix milliseconds. */
  readonly nextAt: number;
}

/** The use of the host's resources, and its schedules. The lists are empty if the broker does not answer. */
export interface Sharing {
  readonly resources: ResourcesView['resources'];
  /** The host's NVIDIA cards. Null if it does not ask `nvidia-smi` for them. */
  readonly gpus: GpusView | null;
  /** The jobs that need the whole host. */
  readonly wholeHost: DemandView;
  /** The active schedules, in the order in which they will fire. */
  readonly schedules: readonly ScheduleStatus[];
}

const NOTHING: Sharing = {
  resources: [],
  gpus: null,
  wholeHost: { holders: [], waiting: 0, waiters: [] },
  schedules: [],
};

/**
 * Reads resources and schedules from the broker. Returns empty lists on any error.
 * @param gpusWithinMs makes the broker query the cards, and says how long to wait for that
 */
export function readSharing(socket: string, withinMs: number, gpusWithinMs?: number): Promise<Sharing> {
  return askBroker(socket, withinMs, async (client) => {
    const [{ data }, all] = await Promise.all([inspect(client, 'resources'), readSchedules(client)]);
    const schedules = all.flatMap(({ id, task, nextAt }) => (nextAt ? [{ id, task, nextAt: Date.parse(nextAt) }] : []));
    const isRefreshed = data.gpus?.found === true && gpusWithinMs !== undefined;
    const gpus = isRefreshed ? await freshGpus(client, gpusWithinMs) : data.gpus;
    return {
      resources: data.resources,
      gpus: gpus ?? null,
      wholeHost: data.host,
      schedules: schedules.sort((a, b) => a.nextAt - b.nextAt),
    };
  }).catch(() => NOTHING);
}

/** The names of encodes, by job id. */
export type EncodeNames = ReadonlyMap<string, string>;

/** Looks up the display names, as in `reelhost jobs`, of the encodes that {@link sharingLines} lists. Never throws. */
export async function readEncodeNames(socket: string, { resources, wholeHost }: Sharing): Promise<EncodeNames> {
  const encodes = [...resources, wholeHost]
    .flatMap(({ holders, waiters }) => [...holders, ...waiters.slice(0, SHOWN)])
    .filter(({ task }) => task === LOCAL_RUN_TASK);
  if (encodes.length === 0) return new Map();
  const found = await askBroker(socket, ANSWER_WITHIN_MS, (client) =>
    Promise.all(encodes.map(({ job_id }) => findHolder(client, job_id))),
  ).catch(() => []);
  return new Map(found.flat().map((job) => [job.id, plain(jobName(job))]));
}

/** The lines for `reelhost status`. */
export function sharingLines(
  { resources, gpus, wholeHost, schedules }: Sharing,
  names: EncodeNames,
  colors: Colors,
): string[] {
  // The lines of each found card name its holders.
  const shown = (each: Sharing['resources'][number]): DemandView =>
    each.name === GPU && gpus?.found === true ? { ...each, holders: [] } : each;
  const head = `${colors.bold('resource')}  `;
  const lines = [
    ...resources.flatMap((each) => [
      `${head}${each.name}, ${each.used} of ${each.capacity} in use${freeText(each)}`,
      ...demandLines(shown(each), names),
    ]),
    ...gpuLines(gpus, (holder) => holderName(holder, names), colors),
    ...(wholeHost.holders.length + wholeHost.waiting === 0
      ? []
      : [`${head}the whole host`, ...demandLines(wholeHost, names)]),
    ...schedules
      .slice(0, SHOWN)
      .map(
        ({ id, task, nextAt }) =>
          `${colors.bold('schedule')}  ${id}: ${taskText(task)}, next ${formatMoment(new Date(nextAt))}`,
      ),
    ...(schedules.length > SHOWN ? [`${INDENT}and ${schedules.length - SHOWN} more: reelhost schedules`] : []),
  ];
  return lines.length === 0 ? [] : ['', ...lines];
}

function taskText(task: string): string {
  return isCommandTask(task) ? 'command' : task;
}

function freeText({ units = [], holders }: Sharing['resources'][number]): string {
  // List no free units if a holder has units without names. Such a holder started before the resource's units were
  // given names, so it may be using any of them.
  if (holders.some((holder) => holder.count > (holder.units?.length ?? 0))) return '';
  const shares = sharesByUnit(units);
  for (const unit of holders.flatMap((holder) => holder.units ?? [])) shares.set(unit, (shares.get(unit) ?? 0) - 1);
  const free = [...shares].flatMap(([unit, count]) => (count < 1 ? [] : count > 1 ? `${unit} ×${count}` : unit));
  return free.length === 0 ? '' : `; free: ${free.join(', ')}`;
}

function holderName({ job_id, task }: { job_id: string; task: string }, names: EncodeNames): string {
  return `${job_id === '' ? 'the' : `${job_id.slice(0, 8)} `} ${names.get(job_id) ?? taskText(task)}`;
}

function demandLines({ holders, waiters, waiting }: DemandView, names: EncodeNames): string[] {
  const named = (each: DemandView['waiters' | 'holders'][number]): string =>
    `${holderName(each, names)}${each.count > 1 ? ` ×${each.count}` : ''}`;
  const shown = waiters.slice(0, SHOWN);
  return [
    ...holders.map((holder) => {
      const heldFor = formatDuration(Math.max(0, Date.now() - holder.since));
      const units = [...new Set(holder.units)];
      const which = units.length === 0 ? '' : `, ${units.length === 1 ? 'unit' : 'units'} ${units.join(',')}`;
      return `held by  ${named(holder)}${holder.resident === undefined ? '' : `, ${holder.resident}`}${which}, for ${heldFor}${holder.stopping ? ', still stopping' : ''}`;
    }),
    ...shown.map(
      (waiter) => `waiting  ${named(waiter)}${waiter.priority === 0 ? '' : `, priority ${waiter.priority}`}`,
    ),
    ...(waiting > shown.length ? [`waiting  ${waiting - shown.length} more`] : []),
  ].map((line) => `${INDENT}${line}`);
}
