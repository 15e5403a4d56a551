/**
 * Implements `reelhost metrics write FILE`, which writes the host's state in the text format of Prometheus, for the
 * textfile collector of node_exporter. It opens no port. The number of label values stays small, whatever jobs the host
 * runs. The file is also written while the host is idle or down.
 */

import { chmodSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { temporaryName } from '@reelhost/daemon/fs/whole-file';
import { MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import { series } from '@reelhost/daemon/prometheus';
import { JOB_STATES } from '@reelhost/sdk';
import { expandHome, type PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { version } from '../version.js';
import type { CardView } from './gpus.js';
import { type HostStatus, readHostStatus } from './host-status.js';

const BYTES_PER_MIB = 1_048_576;

/** The value of a series, and its label if it has one. */
type Sample = readonly [value: number | null, ...labels: (readonly [name: string, value: string])[]];

/**
 * Writes the metrics to the file `target`, or prints them if it is "-". The file is replaced atomically, and is
 * world-readable so that the collector can read it. This also succeeds if the host is stopped.
 */
export async function writeMetrics(target: string, options: PathOptions): Promise<number> {
  const text = metricsOf(await readHostStatus(options));
  if (target === '-') {
    process.stdout.write(text);
    return ExitCode.done;
  }
  const file = expandHome(target);
  // The collector reads only *.prom, so it never sees the temporary file.
  const partial = temporaryName(file);
  try {
    writeFileSync(partial, text, { flag: 'wx' });
    chmodSync(partial, 0o644);
    renameSync(partial, file);
  } catch (error) {
    rmSync(partial, { force: true });
    throw new CommandError(ExitCode.unexpected, `cannot write ${file}: ${(error as Error).message}`, { cause: error });
  }
  return ExitCode.done;
}

/** Formats the metrics. A value that is not known now is left out. */
export function metricsOf({
  state,
  troubles,
  broker,
  bridge,
  bencher,
  up,
  work,
  resources,
  gpus,
  sourceCache,
}: HostStatus): string {
  const { stats } = broker;
  const counters = Object.entries(stats?.counters ?? {});
  const steps = stats?.steps;
  const gauge = (name: string, help: string, ...samples: Sample[]): string => known(name, 'gauge', help, samples);
  const counter = (name: string, help: string, ...samples: Sample[]): string =>
    known(`${name}_total`, 'counter', help, samples);
  const perResource = (field: 'capacity' | 'used' | 'waiting'): Sample[] =>
    resources.map((resource) => [resource[field], ['resource', resource.name]]);
  const cards = gpus?.found === true ? gpus.cards : [];
  const perCard = (sampleOf: (card: CardView) => number | null): Sample[] =>
    cards.map((card) => [sampleOf(card), ['gpu', card.index], ['name', card.name]]);
  const bytes = (mib: number | null): number | null => (mib === null ? null : mib * BYTES_PER_MIB);
  const heldMib = ({ holders, total_mib: totalMib }: CardView): number | null =>
    holders.some(({ gib }) => gib === null)
      ? totalMib
      : holders.reduce((sum, { gib }) => sum + (gib ?? 0), 0) * MIB_PER_GIB;
  const ageMs = cards.length === 0 ? null : (gpus?.age_ms ?? null);
  return [
    gauge('info', 'The version of the command that wrote this.', [1, ['version', version]]),
    gauge('running', 'Whether any process of the host is running.', [state === 'not_running' ? 0 : 1]),
    gauge('healthy', 'Whether the host works and can take work, or is paused.', [state === 'healthy' ? 1 : 0]),
    gauge(
      'trouble',
      'What is wrong; see the command status.',
      ...[...new Set(troubles.map(({ code }) => code))].map((code): Sample => [1, ['code', code]]),
    ),
    gauge('connected', 'Whether the gateway is connected.', [bridge.alive && bridge.state === 'connected' ? 1 : 0]),
    gauge('bencher_connected', 'Whether the Bencher server is connected.', [
      bencher.alive && bencher.state === 'connected' ? 1 : 0,
    ]),
    gauge('paused', 'Whether the host is paused.', [bridge.paused || !work.isOpen ? 1 : 0]),
    gauge('slots', 'Slots for gateway jobs.', [bridge.alive ? bridge.slots : 0]),
    gauge('slots_free', 'Further jobs that the gateway may assign now.', [bridge.alive ? bridge.freeSlots : 0]),
    gauge('executors', 'Executors that are connected or on standby.', [broker.executors.length]),
    gauge('executions', 'Programs of jobs that run now.', [stats?.in_flight ?? (state === 'not_running' ? 0 : null)]),
    gauge(
      'jobs',
      'Jobs in the journal, steps included. Finished jobs count until retention removes them.',
      ...JOB_STATES.map((name): Sample => [stats === null ? null : (stats.journal.jobs[name] ?? 0), ['state', name]]),
    ),
    gauge(
      'steps',
      'The steps among reelhost_jobs.',
      ...JOB_STATES.map((name): Sample => [steps === undefined ? null : (steps.jobs[name] ?? 0), ['state', name]]),
    ),
    gauge('resource_capacity', 'Units of a resource.', ...perResource('capacity')),
    gauge('resource_used', 'Units that jobs hold.', ...perResource('used')),
    gauge('resource_waiting', 'Jobs that wait for a resource.', ...perResource('waiting')),
    gauge('gpu_memory_bytes', 'Memory of a found card.', ...perCard((card) => bytes(card.total_mib))),
    gauge('gpu_used_bytes', 'Used memory at the last query.', ...perCard((card) => bytes(card.used_mib))),
    gauge(
      'gpu_foreign_bytes',
      "Other programs' memory at the last query.",
      ...perCard((card) => bytes(card.foreign_mib)),
    ),
    gauge('gpu_held_bytes', 'Memory that its holders have declared.', ...perCard((card) => bytes(heldMib(card)))),
    gauge(
      'gpu_holders',
      'Jobs, resident executors and clients that hold a card, by task.',
      ...cards.flatMap(({ index, holders }) =>
        [...new Set(holders.map(({ task }) => task))].map(
          (task): Sample => [holders.filter((each) => each.task === task).length, ['gpu', index], ['task', task]],
        ),
      ),
    ),
    gauge('gpu_query_age_seconds', 'Time since the last query of nvidia-smi.', [ageMs === null ? null : ageMs / 1_000]),
    gauge('disk_free_bytes', 'Free space on the disk of the state directory.', [stats?.space?.free_bytes ?? null]),
    gauge('source_cache_bytes', 'Disk space of the source cache.', [sourceCache.bytes]),
    gauge('source_cache_objects', 'Objects in the source cache.', [sourceCache.objects]),
    counter(
      'broker_events',
      'Broker events since its start.',
      ...counters.map(([name, value]): Sample => [value, ['event', name]]),
    ),
    counter(
      'step_events',
      'The events of steps among reelhost_broker_events_total.',
      ...Object.entries(steps?.counters ?? {}).map(([name, value]): Sample => [value, ['event', name]]),
    ),
    counter(
      'part_restarts',
      'Restarts of a component since "reelhost up" started.',
      ...(up?.alive === true ? up.parts.map(({ name, restarts }): Sample => [restarts, ['part', name]]) : []),
    ),
  ].join('');
}

function known(name: string, type: 'gauge' | 'counter', help: string, samples: readonly Sample[]): string {
  const rows = samples.flatMap(([value, ...labels]) =>
    value === null ? [] : [[Object.fromEntries(labels), value] as const],
  );
  return rows.length === 0 ? '' : series(`reelhost_${name}`, type, help, rows);
}
