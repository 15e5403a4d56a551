/** Puts together what the database and the gateways know about the fleet. */
import { type Capabilities, compareVersions, isJsonObject } from '@reelhost/reelbolt-protocol';
import {
  type Failure,
  type Machine,
  type MachineState,
  type QueueRow,
  type Snapshot,
  short,
  type Work,
} from '../core/fleet.js';
import { fitsLane, type RunnerIdentity } from '../core/routing.js';
import type { FailedRow, FleetTable, HeldRow, LaneRow, MachineRow, NamedRow } from '../store/fleet.js';
import type { FailedOp } from './failed-ops.js';
import type { JobNow, RunnerView } from './views.js';

/** A gateway that is silent for this long has lost its runners. */
export const GATEWAY_SILENT_MS = 30_000;
/** Texts of strangers are cut to what a row can show. */
const NAME_LENGTH = 80;
const TEXT_LENGTH = 300;
/** Lanes that are compared with the machines. */
const MOST_LANES = 500;

/** What a snapshot is made of. `live`: the runners of all gateways that answered. */
export interface Sources {
  readonly rows: Awaited<ReturnType<FleetTable['read']>>;
  readonly live: readonly RunnerView[];
  readonly failedOps: readonly FailedOp[];
  readonly minAgentVersion: string | undefined;
  readonly now: number;
}

/** A machine with what the queue must know of it. */
interface Known {
  readonly machine: Machine;
  readonly identity: RunnerIdentity;
  readonly capabilities: Capabilities | undefined;
}

const time = (at: number | null): string | null => (at === null ? null : new Date(at).toISOString());
const idOf = (runnerKey: string): string => runnerKey.replace(/^(?:device|pool):/, '');

export function snapshotOf({ rows, live, failedOps, minAgentVersion, now }: Sources): Snapshot {
  const runners = new Map(live.map((one) => [`${one.kind === 'Desktop' ? 'device' : 'pool'}:${one.runnerId}`, one]));
  const jobs = new Map(live.flatMap((one) => one.jobs.map((job) => [job.jobId, job])));
  const names = new Map(rows.machines.map(({ runnerKey, name }) => [runnerKey, name ?? idOf(runnerKey)]));
  const nameOf = (runnerKey: string): string => names.get(runnerKey) ?? idOf(runnerKey);
  const here = new Set(
    rows.machines
      .filter(
        ({ runnerKey, gatewaySeenAt }) => runners.has(runnerKey) || (gatewaySeenAt ?? 0) > now - GATEWAY_SILENT_MS,
      )
      .map(({ runnerKey }) => runnerKey),
  );
  const work = rows.held.map((row) => workOf(row, nameOf(row.runnerKey), here.has(row.runnerKey), jobs.get(row.id)));
  const byMachine = new Map<string, Work[]>();
  for (const [at, { runnerKey }] of rows.held.entries()) {
    byMachine.set(runnerKey, [...(byMachine.get(runnerKey) ?? []), work[at] as Work]);
  }
  const machines = rows.machines.map((row) =>
    machineOf(row, runners.get(row.runnerKey), byMachine.get(row.runnerKey) ?? [], here, minAgentVersion),
  );
  return {
    queue: queueOf(rows.lanes, machines),
    machines: machines.map(({ machine }) => machine),
    work,
    failures: [
      ...rows.failed.map((row) => failureOf(row, row.runnerKey === null ? null : nameOf(row.runnerKey))),
      ...failedOps.flatMap((op) => failedOpOf(op, rows.named, nameOf(op.runnerKey))),
    ].sort((a, b) => Date.parse(b.at) - Date.parse(a.at)),
  };
}

function machineOf(
  row: MachineRow,
  live: RunnerView | undefined,
  work: readonly Work[],
  here: ReadonlySet<string>,
  minAgentVersion: string | undefined,
): Known {
  const { runnerKey: key, orgId, connectedAt, seenAt, pausedAt } = row;
  const capabilities =
    live?.capabilities ?? (row.capabilities === null ? undefined : (JSON.parse(row.capabilities) as Capabilities));
  const isHere = here.has(key);
  const resting: MachineState = pausedAt !== null ? 'paused' : live?.draining === true ? 'draining' : 'online';
  const kind = key.startsWith('pool:') ? 'CloudPool' : 'Desktop';
  const version = capabilities?.agentVersion;
  const [first] = work;
  return {
    machine: {
      key,
      name: short(row.name ?? idOf(key), NAME_LENGTH),
      kind,
      orgId,
      state: isHere ? resting : 'away',
      isPaused: pausedAt !== null,
      since: time(isHere ? (pausedAt ?? connectedAt) : seenAt),
      slots: capabilities?.slots ?? 0,
      version: version === undefined ? null : short(version, NAME_LENGTH),
      isOutdated:
        version !== undefined && minAgentVersion !== undefined && compareVersions(version, minAgentVersion) < 0,
      jobs: work.length,
      doing:
        first === undefined ? null : { state: first.state, op: first.op, stage: first.stage, percent: first.percent },
    },
    identity: { key, runnerId: idOf(key), kind, orgId },
    capabilities,
  };
}

function queueOf(rows: readonly LaneRow[], machines: readonly Known[]): QueueRow[] {
  // Machines of one kind can do the same. There are few kinds, also in a large fleet.
  const kinds = new Map<string, { identity: RunnerIdentity; capabilities: Capabilities }>();
  for (const { machine, identity, capabilities } of machines) {
    if (machine.state !== 'online' || machine.isOutdated || capabilities === undefined) continue;
    kinds.set(JSON.stringify([identity.kind, identity.orgId, capabilities]), { identity, capabilities });
  }
  const queue = new Map<string, QueueRow>();
  for (const [at, row] of [...rows].sort((a, b) => b.waiting - a.waiting).entries()) {
    const { jobType, target, orgId } = row;
    const id = `${target} ${jobType}`;
    const before = queue.get(id);
    const isServed = at >= MOST_LANES || row.waiting === 0 || [...kinds.values()].some((kind) => fitsLane(row, kind));
    const oldestAt = time(row.oldest);
    queue.set(id, {
      jobType,
      target,
      waiting: (before?.waiting ?? 0) + row.waiting,
      held: (before?.held ?? 0) + row.held,
      oldestAt: [before?.oldestAt, oldestAt].filter((one) => typeof one === 'string').sort()[0] ?? null,
      unserved: (before?.unserved ?? 0) + (isServed ? 0 : row.waiting),
      unservedOrg: before?.unservedOrg ?? (isServed ? null : orgId),
    });
  }
  return [...queue.values()];
}

function workOf(row: HeldRow, machine: string, isHere: boolean, live: JobNow | undefined): Work {
  const { id: jobId, jobType, orgId, executionId } = row;
  // The row has the progress of the latest heartbeat.
  const progress = live === undefined ? objectOf(row.progress) : (live.progress ?? {});
  const { stage, percent, detail } = progress as { stage?: unknown; percent?: unknown; detail?: unknown };
  return {
    jobId,
    jobType,
    orgId,
    executionId,
    machine,
    state: !isHere
      ? 'away'
      : row.cancelDeadline !== null
        ? 'stopping'
        : row.state === 'Running'
          ? 'running'
          : 'offered',
    startedAt: time(row.startedAt),
    op: live?.op == null ? null : short(live.op, NAME_LENGTH),
    stage: typeof stage === 'string' ? short(stage, NAME_LENGTH) : null,
    percent: typeof percent === 'number' ? Math.max(0, Math.min(100, percent)) : null,
    detail: typeof detail === 'string' ? short(detail, TEXT_LENGTH) : null,
  };
}

function failureOf(row: FailedRow, machine: string | null): Failure {
  const { id: jobId, jobType, orgId, executionId, finishedAt } = row;
  const { class: reason, code, message } = objectOf(row.failure);
  return {
    jobId,
    jobType,
    orgId,
    executionId,
    op: null,
    machine,
    at: new Date(finishedAt ?? 0).toISOString(),
    reason: reason === 'input' || reason === 'runner' ? reason : 'platform',
    code: short(String(code ?? 'unknown'), NAME_LENGTH),
    message: short(String(message ?? ''), TEXT_LENGTH),
  };
}

/** What the order itself causes: a program that refuses its input, and a request that no machine may obey. */
const BAD_ORDER = /^(?:exit_|invalid_|unsupported_)|_(?:not_allowed|too_large)$/;

function failedOpOf(
  { jobId, op, at, code, message }: FailedOp,
  named: readonly NamedRow[],
  machine: string,
): Failure[] {
  const job = named.find(({ id }) => id === jobId);
  if (job === undefined) return [];
  const { jobType, orgId, executionId } = job;
  const reason = BAD_ORDER.test(code) ? 'input' : 'runner';
  return [
    {
      jobId,
      jobType,
      orgId,
      executionId,
      op: short(op, NAME_LENGTH),
      machine,
      at,
      reason,
      code: short(code, NAME_LENGTH),
      message,
    },
  ];
}

function objectOf(text: string | null): Readonly<Record<string, unknown>> {
  const value: unknown = text === null ? {} : JSON.parse(text);
  return isJsonObject(value) ? value : {};
}
