/** Builds the fleet's snapshot from the database's rows and the gateways' lists of connected runners. */
import { type Capabilities, compareVersions, isJsonObject } from '@reelhost/reelbolt-protocol';
import { type Fault, faultOf } from '@reelhost/reelbolt-protocol/faults';
import { causesOf } from '../core/causes.js';
import { type Failure, type Machine, type MachineState, type Snapshot, short, type Work } from '../core/fleet.js';
import { NO_SEQUEL, type Sequel } from '../core/history.js';
import { DAY_MS } from '../core/limits.js';
import { type Quarantine, slotLimitOf } from '../core/quarantine.js';
import { runnerIdOf as idOf } from '../core/routing.js';
import { isTaskOp, TASK_OP_PREFIX } from '../core/task-ops.js';
import type { Candidate } from '../core/waiting.js';
import type { FailedRow, FleetTable, HeldRow, MachineRow, NamedRow } from '../store/fleet.js';
import type { FailedOp } from './failed-ops.js';
import { classOf } from './failure-text.js';
import type { TaskQuarantines } from './health.js';
import { queuesOf } from './queue-rows.js';
import { type JobNow, quarantineView, type RunnerView, time } from './views.js';

/** If a gateway has not reported for this long, its runners count as disconnected. */
export const GATEWAY_SILENT_MS = 30_000;
/** Untrusted texts are truncated to what a row can show. */
const NAME_LENGTH = 80;
const TEXT_LENGTH = 300;
const MOST_LABELS = 16;
const MOST_TASKS = 64;
/** Stands for the failure of a job that has timed out, which is stored as a cancel. */
const TIMEOUT = { class: 'input', code: 'timeout', message: 'it reached its time limit', op: null };

/** What a snapshot is made of. `live`: the runners of all gateways that answered. */
export interface Sources {
  readonly rows: Awaited<ReturnType<FleetTable['read']>>;
  readonly live: readonly RunnerView[];
  readonly failedOps: readonly (FailedOp & { readonly fault?: Fault })[];
  /** By the ids of the jobs that have a later attempt. */
  readonly sequels: ReadonlyMap<string, Sequel>;
  readonly quarantines?: ReadonlyMap<string, Quarantine>;
  readonly taskQuarantines?: TaskQuarantines;
  readonly minAgentVersion: string | undefined;
  readonly now: number;
}

/** What the stored failure itself says. */
type Recorded = Omit<Failure, keyof Sequel | 'taskQuarantine'>;

/** A runner's row in the snapshot, and the facts that explain why jobs wait. */
interface Known {
  readonly machine: Machine;
  /** Undefined while the runner is disconnected. */
  readonly candidate: Candidate | undefined;
}

export function snapshotOf(sources: Sources): Snapshot {
  const { rows, live, failedOps, now } = sources;
  const runners = new Map(live.map((one) => [`${one.kind === 'Desktop' ? 'device' : 'pool'}:${one.runnerId}`, one]));
  const jobs = new Map(live.flatMap((one) => one.jobs.map((job) => [job.jobId, job])));
  const names = new Map([...rows.machines, ...rows.revoked].map(({ runnerKey, name }) => [runnerKey, name]));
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
    machineOf(row, runners.get(row.runnerKey), byMachine.get(row.runnerKey) ?? [], here, sources),
  );
  const candidates = machines.flatMap(({ candidate }) => candidate ?? []);
  const completed = (failure: Recorded, runnerKey: string | null): Failure => {
    const ofTasks = runnerKey === null ? undefined : sources.taskQuarantines?.get(runnerKey);
    const quarantine = failure.task == null ? undefined : ofTasks?.get(TASK_OP_PREFIX + failure.task);
    return {
      ...failure,
      ...(sources.sequels.get(failure.jobId) ?? NO_SEQUEL),
      taskQuarantine: quarantineView(quarantine),
    };
  };
  const failedJobs = rows.failed.map((row) =>
    completed(failureOf(row, row.runnerKey === null ? null : nameOf(row.runnerKey)), row.runnerKey),
  );
  const endedItsJob = ({ jobId, op, code }: FailedOp): boolean =>
    failedJobs.some((job) => job.jobId === jobId && job.op === op && job.code === code);
  return {
    candidates,
    ...queuesOf(rows.lanes, candidates),
    machines: machines.map(({ machine }) => machine),
    revoked: rows.revoked
      .filter(({ revokedAt }) => revokedAt > now - DAY_MS)
      .map(({ runnerKey: key, orgId, revokedAt }) => ({
        key,
        name: short(nameOf(key), NAME_LENGTH),
        orgId,
        state: 'revoked',
        since: time(revokedAt),
      })),
    work,
    failures: [
      ...failedJobs,
      ...failedOps
        .filter((op) => !endedItsJob(op))
        .flatMap((op) => failedOpOf(op, rows.named, nameOf(op.runnerKey)).map((one) => completed(one, op.runnerKey))),
    ].sort((a, b) => Date.parse(b.at) - Date.parse(a.at)),
  };
}

function machineOf(
  row: MachineRow,
  live: RunnerView | undefined,
  work: readonly Work[],
  here: ReadonlySet<string>,
  { minAgentVersion, quarantines, taskQuarantines, now }: Sources,
): Known {
  const { runnerKey: key, orgId, connectedAt, seenAt, pausedAt } = row;
  const capabilities =
    live?.capabilities ?? (row.capabilities === null ? undefined : (JSON.parse(row.capabilities) as Capabilities));
  const isHere = here.has(key);
  const quarantine = quarantines?.get(key);
  const health = quarantine !== undefined && slotLimitOf(quarantine, now) === 0 ? 'quarantined' : 'online';
  const resting: MachineState = pausedAt !== null ? 'paused' : live?.draining === true ? 'draining' : health;
  const kind = key.startsWith('pool:') ? 'CloudPool' : 'Desktop';
  const version = capabilities?.agentVersion;
  const [first] = work;
  const causes = causesOf(time(pausedAt), live?.drain ?? null);
  const ofTasks = taskQuarantines?.get(key);
  const taskOps = (capabilities?.ops ?? []).filter(isTaskOp).slice(0, MOST_TASKS);
  const machine: Machine = {
    key,
    name: short(row.name ?? idOf(key), NAME_LENGTH),
    kind,
    orgId,
    state: isHere ? resting : 'away',
    isPaused: pausedAt !== null,
    causes,
    since: isHere ? (causes[0]?.since ?? time(quarantine?.since ?? connectedAt)) : time(seenAt),
    slots: capabilities?.slots ?? 0,
    version: version === undefined ? null : short(version, NAME_LENGTH),
    isOutdated: version !== undefined && minAgentVersion !== undefined && compareVersions(version, minAgentVersion) < 0,
    quarantine: quarantineView(quarantine),
    tasks: taskOps.map((op) => ({
      name: short(op.slice(TASK_OP_PREFIX.length), NAME_LENGTH),
      quarantine: quarantineView(ofTasks?.get(op)),
    })),
    offersNothing: isHere && capabilities?.jobTypes.length === 0,
    sharedKeyAt: time(row.sharedKeyAt ?? null),
    ffmpegVersion: capabilities === undefined ? null : short(capabilities.ffmpegVersion, NAME_LENGTH),
    labels: (capabilities?.labels ?? []).slice(0, MOST_LABELS).map((label) => short(label, NAME_LENGTH)),
    jobs: work.length,
    doing:
      first === undefined ? null : { state: first.state, op: first.op, stage: first.stage, percent: first.percent },
  };
  if (!isHere || capabilities === undefined) return { machine, candidate: undefined };
  const candidate: Candidate = {
    identity: { key, runnerId: idOf(key), kind, orgId },
    capabilities,
    obstacle: obstacleOf(machine),
    ...(ofTasks && { taskObstacles: taskObstaclesOf(ofTasks, now) }),
    freeSlots: live?.freeSlots ?? 0,
    blockedOps: live?.blockedOps,
    startedAt:
      work
        .flatMap(({ startedAt }) => startedAt ?? [])
        .sort()
        .at(-1) ?? null,
  };
  return { machine, candidate };
}

function obstacleOf({ state, causes: [cause], quarantine, isOutdated, slots }: Machine): string | undefined {
  if (state === 'draining' && cause !== undefined) return cause.isFault ? `unavailable (${cause.text})` : cause.text;
  if (state === 'quarantined') return `quarantined (${quarantine?.code})`;
  if (state !== 'online') return state;
  if (isOutdated) return 'outdated';
  return slots === 0 ? 'without slots' : undefined;
}

function taskObstaclesOf(quarantines: ReadonlyMap<string, Quarantine>, now: number): Map<string, string> {
  const holding = [...quarantines].filter(([, quarantine]) => slotLimitOf(quarantine, now) === 0);
  return new Map(holding.map(([op, { code }]) => [op, `quarantined for this task (${code})`]));
}

function workOf(row: HeldRow, machine: string, isHere: boolean, live: JobNow | undefined): Work {
  const { id: jobId, jobType, orgId, executionId } = row;
  // Without live data from the runner's gateway, use the progress that the latest heartbeat stored.
  const progress = live === undefined ? objectOf(row.progress) : (live.progress ?? {});
  const { stage, percent, detail } = progress as { stage?: unknown; percent?: unknown; detail?: unknown };
  return {
    jobId,
    name: row.name ?? null,
    sender: row.sender ?? undefined,
    jobType,
    task: row.task ?? null,
    orgId,
    executionId,
    machine,
    state: isHere ? stateOf(row) : 'away',
    startedAt: time(row.startedAt),
    op: live?.op == null ? null : short(live.op, NAME_LENGTH),
    stage: typeof stage === 'string' ? short(stage, NAME_LENGTH) : null,
    percent: typeof percent === 'number' ? Math.max(0, Math.min(100, percent)) : null,
    detail: typeof detail === 'string' ? short(detail, TEXT_LENGTH) : null,
  };
}

function stateOf({ isLost, cancelDeadline, state }: HeldRow): Work['state'] {
  if (isLost === 1) return 'lost';
  if (cancelDeadline !== null) return 'stopping';
  return state === 'Running' ? 'running' : 'offered';
}

function failureOf(row: FailedRow, machine: string | null): Recorded {
  const { id: jobId, jobType, orgId, executionId, finishedAt } = row;
  const { class: reason, code, message, op } = row.state === 'Cancelled' ? TIMEOUT : objectOf(row.failure);
  return {
    jobId,
    name: row.name ?? null,
    sender: row.sender ?? undefined,
    jobType,
    task: row.task ?? null,
    orgId,
    executionId,
    op: typeof op === 'string' ? short(op, NAME_LENGTH) : null,
    machine,
    at: new Date(finishedAt ?? 0).toISOString(),
    reason: reason === 'input' || reason === 'runner' ? reason : 'platform',
    code: short(String(code ?? 'unknown'), NAME_LENGTH),
    message: short(String(message ?? ''), TEXT_LENGTH),
    endedJob: true,
  };
}

function failedOpOf(
  { jobId, op, at, code, message, fault = faultOf({ code }) }: Sources['failedOps'][number],
  named: readonly NamedRow[],
  machine: string,
): Recorded[] {
  const job = named.find(({ id }) => id === jobId);
  if (job === undefined) return [];
  const { jobType, orgId, executionId } = job;
  const reason = classOf(fault);
  return [
    {
      jobId,
      name: job.name ?? null,
      sender: job.sender ?? undefined,
      jobType,
      task: job.task ?? null,
      orgId,
      executionId,
      op: short(op, NAME_LENGTH),
      machine,
      at,
      reason,
      code: short(code, NAME_LENGTH),
      message: short(message, TEXT_LENGTH),
      endedJob: false,
    },
  ];
}

function objectOf(text: string | null): Readonly<Record<string, unknown>> {
  const value: unknown = text === null ? {} : JSON.parse(text);
  return isJsonObject(value) ? value : {};
}
