/**
 * Formats the metrics as Prometheus text. The names that begin with `reelbolt_runner_` come from the specification
 * (section Scaling signal). To limit the number of series, only the standard and the busiest job types get their own
 * label value.
 */
import { type Sample, series } from '@reelhost/daemon/prometheus';
import { JOB_TYPES } from '@reelhost/reelbolt-protocol';
import type { Context } from '../context.js';
import { type Snapshot, viewOf } from '../core/fleet.js';
import type { FileStore, Usage } from '../files/index.js';
import type { Ops } from '../jobs/ops.js';
import type { Runners } from '../runners/runners.js';
import type { FleetWatch } from './fleet-watch.js';
import type { Tally } from './tally.js';

const MOST_TYPES = 20;
const OTHER = 'other';

/**
 * Converts a job type, which an engine client chooses, to a label value. Types with the same label are counted
 * together.
 */
const labelOf = (jobType: string): string => jobType.slice(0, 64).replace(/[^\w.:/ -]/g, '_');

/** Returns the queue's samples by target and job type. The specification's job types are always included. */
function queueSamples({ queue }: Snapshot, now: number): { waiting: Sample[]; unserved: Sample[]; wait: Sample[] } {
  const busiest = [...queue].sort((a, b) => b.waiting + b.held - a.waiting - a.held).slice(0, MOST_TYPES);
  const named = new Set<string>([...JOB_TYPES, ...busiest.map(({ jobType }) => labelOf(jobType))]);
  const rows = new Map<string, { waiting: number; unserved: number; wait: number }>();
  for (const target of ['CloudPool', 'OrgRunner']) {
    for (const type of JOB_TYPES) rows.set(JSON.stringify([target, type]), { waiting: 0, unserved: 0, wait: 0 });
  }
  for (const { target, jobType, waiting, unserved, oldestAt } of queue) {
    const type = labelOf(jobType);
    const key = JSON.stringify([target, named.has(type) ? type : OTHER]);
    const before = rows.get(key) ?? { waiting: 0, unserved: 0, wait: 0 };
    const wait = oldestAt === null ? 0 : Math.max(0, now - Date.parse(oldestAt)) / 1_000;
    rows.set(key, {
      waiting: before.waiting + waiting,
      unserved: before.unserved + unserved,
      wait: Math.max(before.wait, wait),
    });
  }
  const samples = (of: 'waiting' | 'unserved' | 'wait'): Sample[] =>
    [...rows].map(([key, row]) => {
      const [target, type] = JSON.parse(key) as [string, string];
      return [{ target, job_type: type }, row[of]];
    });
  return { waiting: samples('waiting'), unserved: samples('unserved'), wait: samples('wait') };
}

/** Returns the series about the store's usage. They name no organisation, because the metrics need no token. */
function storeSeries({ bytes, maxBytes, organisations }: Usage): string[] {
  const fullest = Math.max(0, ...organisations.map((one) => one.bytes / Math.max(1, one.maxBytes)));
  return [
    series('reelhost_gateway_files_bytes', 'gauge', 'Files in the store of this gateway.', [[{}, bytes]]),
    series('reelhost_gateway_files_max_bytes', 'gauge', 'What they may have.', [[{}, maxBytes]]),
    series(
      'reelhost_gateway_files_fullest_share',
      'gauge',
      'Of all organisations the one that has used most of its share.',
      [[{}, Number(fullest.toFixed(3))]],
    ),
  ];
}

interface MetricsParts extends Pick<Context, 'clock'> {
  readonly fleet: FleetWatch;
  readonly runners: Runners;
  readonly ops: Ops;
  readonly tally: Tally;
}

/** Returns the response body of `/metrics`. @throws {DatabaseAway} */
export async function metricsText(
  { fleet, runners, ops, tally, clock }: MetricsParts,
  files?: FileStore,
): Promise<string> {
  const snapshot = await fleet.now();
  const queue = queueSamples(snapshot, clock.now());
  const { online, paused, draining, quarantined, away } = viewOf(snapshot, { find: '', most: 0 }).counts;
  const own = (kind: string) => runners.all.filter(({ welcomed }) => welcomed?.identity.kind === kind);
  const free = (kind: string): number => own(kind).reduce((sum, { freeSlots }) => sum + freeSlots, 0);
  const sessions = runners.held.filter(({ held }) => held.sessionId !== undefined).length;
  const all = 'Of all gateways together.';
  return [
    series('reelbolt_runner_queue_depth', 'gauge', `Queued jobs. ${all}`, queue.waiting),
    series('reelbolt_runner_free_slots', 'gauge', 'Slots that could take work now.', [
      [{ target: 'CloudPool' }, free('CloudPool')],
      [{ target: 'OrgRunner' }, free('Desktop')],
    ]),
    series('reelbolt_runner_connected', 'gauge', 'Connected runners.', [
      [{ kind: 'CloudPool' }, own('CloudPool').length],
      [{ kind: 'Desktop' }, own('Desktop').length],
    ]),
    series(
      'reelhost_gateway_queue_unserved',
      'gauge',
      `Queued jobs that no connected machine can do. ${all}`,
      queue.unserved,
    ),
    series('reelhost_gateway_queue_wait_seconds', 'gauge', `Age of the oldest queued job. ${all}`, queue.wait),
    series('reelhost_gateway_machines', 'gauge', `Machines by state. ${all}`, [
      [{ state: 'online' }, online],
      [{ state: 'paused' }, paused],
      [{ state: 'draining' }, draining],
      [{ state: 'quarantined' }, quarantined],
      [{ state: 'away' }, away],
    ]),
    series('reelhost_gateway_sessions', 'gauge', 'Open sessions of the runners connected here.', [[{}, sessions]]),
    series('reelhost_gateway_ops_in_flight', 'gauge', 'Ops that wait for their runner here.', [[{}, ops.count]]),
    series('reelhost_gateway_claims_total', 'counter', 'Jobs that were given to runners.', [[{}, tally.claims]]),
    series(
      'reelhost_gateway_jobs_ended_total',
      'counter',
      'Ended jobs. A reason other than none is the class of the failure.',
      tally.ended.map(({ outcome, reason, count }) => [{ outcome, reason }, count]),
    ),
    ...(files?.usage === undefined ? [] : storeSeries(await files.usage())),
  ].join('');
}
