/**
 * The state of a broker, and the few operations that every part of the core uses, such as replying, logging and setting
 * timers. This file makes no decisions.
 */

import type { PauseTarget } from '@reelhost/daemon/pauses/pause-target';
import { type ErrorCode, encodeError, quote, type Request } from '@reelhost/protocol';
import { type Effect, noRecords } from './effects.js';
import type { Execution } from './model/execution.js';
import { Gpus } from './model/gpus.js';
import type { Hold, HoldWaiter } from './model/hold.js';
import type { Job } from './model/job.js';
import { type Needs, Policy } from './model/needs.js';
import { Outages } from './model/outages.js';
import type { ConnectionId, EndTally, OpLists, Peer, Servers, Spoilage, Standby } from './model/peer.js';
import { ReadyLanes } from './model/ready-lanes.js';
import { RecentJobs } from './model/recent-jobs.js';
import type { Registration, Resident } from './model/resident.js';
import type { Schedule } from './model/schedule.js';
import type { Session } from './model/session.js';
import type { StepOwner } from './model/step-record.js';
import { type Moment, type Timer, Timers } from './model/timers.js';
import type { Archive, Entropy, World } from './ports.js';
import type { Settings } from './settings.js';

type LogEffect = Extract<Effect, { readonly kind: 'log' }>;

/** A request of one type as the protocol package reads it. */
export type RequestOf<T extends Request['type']> = Extract<Request, { readonly type: T }>;

/** The part of a request that its reply needs. */
export type RequestRef = { readonly request_id: string };

/** Who this broker is, for `hello_ok` and for execution ids. */
export interface Identity {
  readonly version: string;
  /** Random id of the journal. */
  readonly instance: string;
  /** How many times a broker has started on this journal, including this start. */
  readonly generation: number;
  /** Absolute path of the folder in which all session directories are. */
  readonly sessionsDir: string;
}

/** Why new work is refused, e.g. a full disk. */
export interface Degraded {
  readonly code: 'disk_full' | 'journal_error';
  readonly message: string;
  readonly since: number;
}

/** The whole state of a broker, and the decisions of the current commit batch so far. */
export class Core {
  readonly peers = new Map<ConnectionId, Peer>();
  /** Unfinished jobs. */
  readonly jobs = new Map<string, Job>();
  readonly recent: RecentJobs;
  readonly sessions = new Map<string, Session>();
  readonly schedules = new Map<string, Schedule>();
  /** The names of the tasks for which a job has ever started. See jobs/task-names.ts for the exceptions. */
  readonly taskNames: Set<string>;
  readonly lanes = new ReadyLanes();
  readonly outages = new Outages();
  /** The executors that serve each task, by task name. */
  readonly servers = new Map<string, Servers>();
  /** Executors on standby, by name. */
  readonly standby = new Map<string, Standby>();
  /** Stand-ins for the executors of configured tasks that have not registered yet, by task. See sharing/awaited-tasks.ts. */
  readonly awaitedTasks = new Map<string, Peer>();
  /** Resident executors, by name. */
  readonly residents = new Map<string, Resident>();
  /** The ops that each executor has declared, as stored in the journal, by executor name. See sharing/kept-ops.ts. */
  readonly keptOps: Map<string, OpLists>;
  /**
   * The time (monotonic ms) until which the broker expects an executor that declares `ops` to reconnect. Meanwhile its
   * jobs may go to an executor that declares no `ops`. If that one answers `unsupported_op`, the job is retried without
   * using an attempt.
   */
  ownersAwayUntil = Number.NEGATIVE_INFINITY;
  /** The monotonic ms until which executors that ran jobs for the previous broker may reconnect and resume them. */
  executorsBackAt = Number.NEGATIVE_INFINITY;
  /** The number of executing jobs per queue, not counting jobs of sessions. */
  readonly executing = new Map<string, number>();
  /** Every execution that holds a slot or waits for its executor to come back. */
  readonly executions = new Map<string, Execution>();
  /** All holds, by execution id. A client's hold has the key `hold.<hold_id>`. */
  readonly holds = new Map<string, Hold>();
  /** The clients that wait for a hold, by its key in `holds`. */
  readonly holdWaiters = new Map<string, HoldWaiter>();
  /** The executions that only wait for other jobs. */
  readonly coordinators = new Set<Execution>();
  /** The resources that waiting jobs reserved in the last dispatch, so that later jobs cannot take them. */
  claims: { readonly job: Job; readonly needs: Needs; readonly peer: Peer; readonly keeps?: string | undefined }[] = [];
  /** The timer of the next check for jobs that deadlock each other, or null if no check is scheduled. */
  deadlockCheck: Timer | null = null;
  policy: Policy;
  readonly gpus = new Gpus();
  /** Whether `reelhost pause` or a `[guest]` rule has paused the host. */
  isPaused: boolean;
  /** The tasks, executors and queues that the owner has paused by name. */
  pauses: readonly PauseTarget[];
  /** What each executor has registered last, as stored in the journal, by name. See sharing/paused-executors.ts. */
  readonly registrations: Map<string, Registration>;
  /** How many jobs a named executor had when its connection ended. Kept until `executor_exited` arrives. */
  readonly jobsAtExit = new Map<string, number>();
  /**
   * The jobs that were interrupted too often because a signal from outside reelhost stopped their executor. When that
   * executor reconnects, the broker fails those that are still in the state `available`. See
   * peers/unannounced-stops.ts.
   */
  readonly stoppedTooOften = new Set<Job>();
  /** How many jobs a named executor has finished since its supervisor last reported its exit. */
  readonly finishedJobs = new Map<string, number>();
  /** The last series of unhandled exceptions in each executor, by name. */
  readonly spoilage = new Map<string, Spoilage>();
  /** Sessions that are being closed and still have their directories. */
  readonly closing = new Set<Session>();
  /** Pinned sessions that have lost their executor and are not closed yet, oldest first. */
  readonly lostSessions = new Set<Session>();
  /** Ids of cancelled schedules that are still remembered, oldest first. */
  readonly endedSchedules = new Set<string>();
  /** How many firings of schedules were tried from `since` (monotonic ms) on. Enforces `max_firings` per second. */
  firings = { since: Number.NEGATIVE_INFINITY, count: 0 };
  /** Callbacks that fire a schedule with overlap `queue` once its earlier job has ended, by that job's id. */
  readonly queuedFirings = new Map<string, () => void>();
  /** The connections that watch each job, by job id. */
  readonly subscribers = new Map<string, Set<Peer>>();
  /** The processes that own steps, by pid and fingerprint. See dispatch/step-owners.ts. */
  readonly stepOwners = new Map<string, StepOwner>();
  /** The connections for which flow control is holding back a finished job's outcome, by job id. */
  readonly owedOutcomes = new Map<string, Set<Peer>>();
  /** The connections of `watch_registry`, each with the task prefix that it has requested. */
  readonly registrySubscribers = new Map<Peer, string>();
  /**
   * The clients that have sent `watch_ends`. `ends` counts the finished jobs and sessions that a client has not been
   * sent yet. `sentAt` is when it got its last summary, in monotonic ms.
   */
  readonly endWatchers = new Map<Peer, { ends: EndTally | null; sentAt: number }>();
  registryDirty = false;
  /** When the subscribers of `watch_registry` were last sent the list of executors, in monotonic ms. */
  registrySentAt = Number.NEGATIVE_INFINITY;
  timers = new Timers();
  records = noRecords();
  effects: Effect[] = [];
  dispatchWanted = false;
  nextPush = 0;
  residentArgsBytes = 0;
  /** The total length of the replies in the current commit batch, in characters. */
  repliedChars = 0;
  /** The total length of the secrets that the broker keeps for unfinished jobs, in UTF-16 units. */
  secretsHeld = 0;
  /** When this broker started, in monotonic ms. */
  startedAt = 0;
  draining = false;
  /**
   * Whether this is a temporary broker, which serves one command while no host runs. It decides nothing that depends on
   * the host's limits.
   */
  isBorrowed = false;
  degraded: Degraded | null = null;
  /**
   * Free space on the disk of the state directory, null before it is measured. `low` is true below
   * `host_reserve_bytes`.
   */
  space: { readonly freeBytes: number | null; readonly low: boolean } = { freeBytes: null, low: false };
  /** Event counts since this process began, as `inspect` `stats` shows them. */
  readonly counters = newCounters();
  /** Event counts for the jobs that are steps. The fields of the same names in `counters` include these counts. */
  readonly stepCounters = { enqueued: 0, completed: 0, discarded: 0, cancelled: 0 };

  /** `nextSeq` is the sequence number for the next new job. `now` is the time of the input that is being handled. */
  constructor(
    readonly settings: Settings,
    readonly identity: Identity,
    readonly archive: Archive,
    readonly world: World,
    readonly entropy: Entropy,
    public nextSeq: number,
    public now: Moment,
  ) {
    this.recent = new RecentJobs(settings.recentJobs, settings.recentBytes);
    this.taskNames = new Set(archive.taskNames());
    this.keptOps = archive.keptOps();
    this.startAt(now);
    this.policy = new Policy(world.policy);
    this.isPaused = world.isPaused();
    this.pauses = world.pauses();
    this.registrations = archive.registrations();
    this.dispatchWanted = this.pauses.length > 0;
  }

  /** Sets the broker's start time. From then on, the previous broker's peers have `resume_window_ms` to reconnect. */
  startAt(now: Moment): void {
    this.now = now;
    this.startedAt = now.mono;
    // Executors may have outlived the previous broker, unless this is the journal's first start.
    if (this.identity.generation > 1) this.ownersAwayUntil = now.mono + this.settings.resumeWindowMs;
  }
}

function newCounters() {
  const jobs = { enqueued: 0, repeated: 0, conflicts: 0, executed: 0, completed: 0, discarded: 0, cancelled: 0 };
  return { ...jobs, retried: 0, interrupted: 0, timeouts: 0, refusals: 0, late: 0 };
}

/** The host's monotonic clock, in whole ms. */
export function hostTime(core: Core): number {
  return Math.round(core.world.hostClockMs + core.now.mono);
}

/** Whether an executor's process has certainly ended. False if the broker never identified that process. */
export function isDead(core: Core, pid: number | null, fingerprint: string | null): boolean {
  return pid !== null && fingerprint !== null && !core.world.processes.isRunning({ pid, mark: fingerprint });
}

export function after(core: Core, ms: number, run: () => void): Timer {
  return core.timers.at(core.now.mono + ms, run);
}

/** Answers a request. `fields` is the JSON text of the reply's further members, each preceded by a comma. */
export function reply(core: Core, peer: Peer, type: string, requestId: string, fields: string): void {
  if (peer.closed) return;
  peer.outstanding.delete(requestId);
  const text = messageText(type, requestId, fields);
  core.repliedChars += text.length;
  core.effects.push({ kind: 'send', to: peer.id, type, requestId, text });
}

/** Sends a message that answers no request, with a request id of its own. */
export function push(core: Core, peer: Peer, type: string, fields: string): void {
  if (peer.closed) return;
  const requestId = `b${(++core.nextPush).toString(36)}`;
  core.effects.push({ kind: 'send', to: peer.id, type, requestId, text: messageText(type, requestId, fields) });
}

/** Ends a connection with an error that answers no request. The peer gets no further work meanwhile. */
export function disconnect(core: Core, peer: Peer, code: ErrorCode, message: string): void {
  const text = encodeError(undefined, code, { message });
  core.effects.push({ kind: 'send', to: peer.id, type: 'error', requestId: null, text });
  core.effects.push({ kind: 'closeConnection', to: peer.id });
  peer.refusingUntil = Number.POSITIVE_INFINITY;
  peer.leaving = true;
}

/** Serializes a message. `fields` is the JSON text of its further members, each preceded by a comma. */
function messageText(type: string, requestId: string, fields: string): string {
  return `{"version":1,"type":"${type}","request_id":${quote(requestId)}${fields}}`;
}

/** Refuses a request; the connection stays open. `extra` is more JSON for the error object, beginning with a comma. */
export function refuse(core: Core, peer: Peer, request: RequestRef, code: ErrorCode, text: string, extra = ''): void {
  const error = `{"code":"${code}","message":${JSON.stringify(text)}${extra}}`;
  reply(core, peer, 'error', request.request_id, `,"error":${error}`);
}

/** Refuses a request because a limit of the broker is reached. */
export function refuseFull(core: Core, peer: Peer, request: RequestRef, reason: string, text: string): void {
  refuse(core, peer, request, 'capacity', text, `,"reason":"${reason}"`);
}

/**
 * The job's fields for the log. `jobId` is the gateway's id if the job's session has the label `jobId`. The broker's
 * own id is then `localId`.
 */
export function loggedIds(core: Core, job: Job): { readonly jobId: string; readonly localId?: string } {
  const session = job.definition.sessionId === null ? undefined : core.sessions.get(job.definition.sessionId);
  const { jobId } = JSON.parse(session?.labels ?? '{}') as { readonly jobId?: string };
  return jobId === undefined ? { jobId: job.id } : { jobId, localId: job.id };
}

/** Adds a log line to the effects of the current commit batch. */
export function log(core: Core, level: LogEffect['level'], event: string, fields: LogEffect['fields']): void {
  core.effects.push({ kind: 'log', level, event, fields });
}
