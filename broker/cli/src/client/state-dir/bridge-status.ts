/**
 * Reads the bridge's status file. If the process is gone, no bridge runs. An idle bridge leaves the file alone, so only
 * the bridge can say whether an old one is still valid. Only {@link checkBridge} asks it, and so may wait for it.
 */

import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  BRIDGE_STALE_MS,
  type BridgeJob,
  type BridgeStatusFile,
  type ModelRelayView,
  readHostFile,
  statusSocketOf,
} from '@reelhost/daemon/host/host-files';
import { isEarlierBoot } from '@reelhost/daemon/platform/boot';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { isFields, listOf, numberOf, textOf } from '../../core/json-fields.js';
import { isOtherUsersHost } from './member-view.js';

export const GATEWAY_PAUSE = "paused by the gateway's operator: it sends no jobs, and local jobs still run";

const CONFIRM_WITHIN_MS = 2_000;

/** A host has at most one bridge for each remote protocol. */
export const BRIDGES = ['bridge', 'bencher'] as const;
export type BridgeName = (typeof BRIDGES)[number];

/** The bridge's status file, with conclusions from its age and process id. Times are RFC 3339. */
export interface BridgeStatus {
  /** The process exists. */
  readonly alive: boolean;
  /** The process exists, but neither writes nor confirms its status. */
  readonly stuck: boolean;
  /** The time since the bridge wrote or confirmed its status. */
  readonly ageMs: number | null;
  /** Why the status file could not be read. Null if it was read, or does not exist. */
  readonly unreadable: string | null;
  readonly pid: number | null;
  /** The state of its connection, such as `connected` or `revoked`. Use `healthy` for alerts. */
  readonly state: string | null;
  readonly healthy: boolean;
  /** When `state` began. */
  readonly since: string | null;
  /** Why the bridge is in `state`, if it gives a reason. */
  readonly reason: string | null;
  /** The bridge's own advice while it is not healthy. */
  readonly fix: string | null;
  /** When the bridge next tries to connect. Null unless it is waiting to reconnect. */
  readonly nextAttemptAt: string | null;
  /** The address that it connects to. */
  readonly gateway: string | null;
  /** The gateway's id of this host. Null while it is not connected. */
  readonly runnerId: string | null;
  /** How many remote jobs it may hold at once. */
  readonly slots: number | null;
  /** How many more remote jobs it would take now. */
  readonly freeSlots: number | null;
  readonly paused: boolean;
  /** The cause of the pause: `owner`, or the code of a `[guest]` rule. */
  readonly pauseCode: string | null;
  readonly pauseNote: string | null;
  /** When the pause ends. Null without a pause, or if its end is unknown. */
  readonly pausedUntil: string | null;
  /** The gateway's operator has paused this host. `paused` is only the host's own pause. */
  readonly pausedByGateway: boolean;
  /** The connected gateway has not named itself as a reelhost gateway. */
  readonly isOtherGateway?: true;
  /** The job types that the gateway may assign. */
  readonly jobTypes: readonly string[];
  /** The tasks that this host's executors serve but the bridge does not offer to the gateway, each with the reason. */
  readonly notOffered: BridgeStatusFile['notOffered'];
  /** The remote jobs that it holds. */
  readonly jobs: readonly BridgeJob[];
  readonly lastError: string | null;
  /** The state of the model relay. Present only if the bridge relays requests to a model server. */
  readonly model?: ModelRelayView;
}

/** What the status file says by itself. */
export type BridgeReport = Omit<BridgeStatus, 'stuck'>;

/** The parsed JSON of a file of type `File`, before its values have been validated. */
type Unread<File> = { readonly [Name in keyof File]?: unknown };

/** Reads the file, and determines whether the bridge is stuck. A frozen bridge delays this by two seconds. */
export async function checkBridge(stateDir: string, name: BridgeName = 'bridge'): Promise<BridgeStatus> {
  const isStale = ({ alive, ageMs }: BridgeReport): boolean => alive && (ageMs === null || ageMs > BRIDGE_STALE_MS);
  let report = await readBridgeStatus(stateDir, Date.now(), name);
  if (isStale(report)) {
    const confirmedMs = await confirmedAgeMs(statusSocketOf(stateDir, `${name}Status`));
    // Read the file again, because the bridge may have changed it or ended meanwhile.
    report = await readBridgeStatus(stateDir, Date.now(), name);
    if (isStale(report)) report = { ...report, ageMs: confirmedMs ?? report.ageMs };
  }
  const stuck = isStale(report);
  return { ...report, stuck, healthy: report.healthy && !stuck };
}

/** Returns undefined if no bridge answers on the socket in time. */
async function confirmedAgeMs(path: string | undefined): Promise<number | undefined> {
  if (path === undefined) return undefined;
  const reply = await text(connect({ path, signal: AbortSignal.timeout(CONFIRM_WITHIN_MS) })).catch(() => '');
  return /^\d+\n$/.test(reply) ? Number(reply) : undefined;
}

/** Reads the file, and never waits for the bridge. A missing or broken file does not throw. */
export async function readBridgeStatus(
  stateDir: string,
  now: number = Date.now(),
  name: BridgeName = 'bridge',
): Promise<BridgeReport> {
  let file: Unread<BridgeStatusFile> = {};
  let unreadable: string | null = null;
  try {
    // Treat an empty file like a missing one, because a power cut can leave it empty.
    const json: unknown = JSON.parse(readHostFile(stateDir, `${name}Status`) || '{}');
    if (isFields(json)) file = json;
    else unreadable = `${name}.status.json has an unexpected format`;
  } catch (error) {
    if (error instanceof SyntaxError) unreadable = `${name}.status.json is not JSON`;
    else if ((error as NodeJS.ErrnoException).code !== 'ENOENT' && !isOtherUsersHost(stateDir))
      unreadable = (error as Error).message;
  }
  const pid = numberOf(file.pid);
  const state = textOf(file.state);
  const alive = pid !== null && state !== 'stopped' && isProcessAlive(pid) && !isEarlierBoot(file.boot);
  const updatedAt = Date.parse(textOf(file.updatedAt) ?? '');
  const ageMs = Number.isNaN(updatedAt) ? null : Math.max(0, now - updatedAt);
  return {
    alive,
    ageMs,
    unreadable,
    pid,
    state,
    healthy: alive && (file.healthy === true || (file.healthy === undefined && state === 'connected')),
    since: textOf(file.since),
    reason: textOf(file.reason),
    fix: textOf(file.fix),
    nextAttemptAt: textOf(file.nextAttemptAt),
    gateway: textOf(file.gateway),
    runnerId: textOf(file.runnerId),
    slots: numberOf(file.slots),
    freeSlots: numberOf(file.freeSlots),
    paused: file.paused === true,
    pauseCode: textOf(file.pauseCode) ?? (file.paused === true ? 'owner' : null),
    pauseNote: textOf(file.pauseNote),
    pausedUntil: textOf(file.pausedUntil),
    pausedByGateway: alive && file.pausedByGateway === true,
    ...(alive && file.isOtherGateway === true && { isOtherGateway: true }),
    jobTypes: listOf(file.jobTypes).filter((type): type is string => typeof type === 'string'),
    notOffered: listOf(file.notOffered)
      .filter(isFields)
      .map(({ task, reason }) => ({ task: textOf(task) ?? '', reason: textOf(reason) ?? '' })),
    jobs: listOf(file.jobs).filter(isFields).map(readJob),
    lastError: isFields(file.lastError) ? textOf(file.lastError['message']) : textOf(file.lastError),
    ...(isFields(file.model) && { model: readModel(file.model) }),
  };
}

/** The bridges that run. */
export async function readLiveBridges(stateDir: string): Promise<BridgeReport[]> {
  const bridges = await Promise.all(BRIDGES.map((name) => readBridgeStatus(stateDir, Date.now(), name)));
  return bridges.filter(({ alive }) => alive);
}

/** The remote jobs that have not ended here. */
export async function readRemoteJobs(stateDir: string): Promise<BridgeJob[]> {
  return (await readLiveBridges(stateDir)).flatMap(({ jobs }) => jobs).filter(({ ending }) => !ending);
}

/** Whether a job's lease is still valid. A lease outlasts its bridge, so the next bridge can resume the job. */
export function isLeased({ ageMs }: BridgeReport, { leaseLeftMs }: BridgeJob): boolean {
  return (leaseLeftMs ?? 0) > (ageMs ?? Number.POSITIVE_INFINITY);
}

function readJob(job: Unread<BridgeJob>): BridgeJob {
  return {
    jobId: textOf(job.jobId) ?? '',
    jobType: textOf(job.jobType) ?? '',
    epoch: numberOf(job.epoch),
    sessionId: textOf(job.sessionId),
    leaseLeftMs: numberOf(job.leaseLeftMs),
    op: textOf(job.op),
    ending: job.ending === true,
    ...(typeof job.isReplayed === 'boolean' && { isReplayed: job.isReplayed }),
    ...(job.drainsAfterCancel === true && { drainsAfterCancel: true }),
    ...(typeof job.resumeBy === 'string' && { resumeBy: job.resumeBy }),
    ...(typeof job.finishBy === 'string' && { finishBy: job.finishBy }),
    ...(typeof job.continuesAt === 'string' && { continuesAt: job.continuesAt }),
    ...(job.staysInPause === true && { staysInPause: true }),
    ...(job.runsOn === true && { runsOn: true }),
    ...(typeof job.name === 'string' && { name: job.name }),
    ...(typeof job.org === 'string' && { org: job.org }),
    ...(isFields(job.display) && { display: readDisplay(job.display) }),
  };
}

function readModel(model: Unread<ModelRelayView>): ModelRelayView {
  return {
    url: textOf(model.url) ?? '',
    serverKind: textOf(model.serverKind),
    models: listOf(model.models).filter((name) => typeof name === 'string'),
    problem: textOf(model.problem),
    concurrency: numberOf(model.concurrency) ?? 0,
    active: numberOf(model.active) ?? 0,
    waiting: numberOf(model.waiting) ?? 0,
    served: numberOf(model.served) ?? 0,
    failed: numberOf(model.failed) ?? 0,
    refused: numberOf(model.refused) ?? 0,
    ...(typeof model.unloadProblem === 'string' && { unloadProblem: model.unloadProblem }),
    ...(model.isKeyRejected === true && { isKeyRejected: true }),
    ...(model.isUnused === true && { isUnused: true }),
  };
}

function readDisplay(display: Unread<NonNullable<BridgeJob['display']>>): NonNullable<BridgeJob['display']> {
  return {
    workspaceName: textOf(display.workspaceName) ?? undefined,
    projectName: textOf(display.projectName) ?? undefined,
    workflowName: textOf(display.workflowName) ?? undefined,
  };
}
