/** A connected process. Its registrations and capacity end with the connection. */

import { RawJson, type TaskDeclaration } from '@reelhost/protocol';
import type { Hold } from './hold.js';
import { isSameProcess } from './identity.js';
import type { StoredExecution } from './job.js';
import { NO_RULES, type Rules } from './needs.js';
import type { OwningProcess } from './step-record.js';
import type { Timer } from './timers.js';

/** Number of a connection. A broker process never reuses one. */
export type ConnectionId = number;

export const PLAIN_DECLARATION: TaskDeclaration = {
  attributes: RawJson.trusted('{}'),
  ops: null,
  sessions: 'pinned',
  idempotent: false,
  idempotent_ops: [],
};

const parsedAttributes = new WeakMap<RawJson, Readonly<Record<string, unknown>>>();

/** Returns the attributes that an executor has declared for a task. Each declaration is parsed once, not for each job. */
export function attributesOf(peer: Peer | null, task: string): Readonly<Record<string, unknown>> {
  const { attributes } = peer?.tasks.get(task) ?? PLAIN_DECLARATION;
  const parsed = parsedAttributes.get(attributes) ?? JSON.parse(attributes.text);
  parsedAttributes.set(attributes, parsed);
  return parsed;
}

export interface Servers {
  /** The executors that list their ops for the task. A listed op goes only to executors that list it. */
  readonly owners: Set<Peer>;
  /** The executors without a list of ops, which serve every unlisted op. */
  readonly others: Set<Peer>;
}

/** The ops that an executor has listed, and the identity of its process. See sharing/kept-ops.ts. */
export type OpLists = readonly { readonly task: string; readonly ops: readonly string[]; readonly identity?: string }[];

/** An executor that is stopped for lack of work. See sharing/standby.ts. */
export interface Standby {
  /** A stand-in peer with the executor's tasks and rules, but no connection. */
  readonly placeholder: Peer;
  /** The connection of the executor's last process, which is or was stopped for being idle. Null if it never ran. */
  readonly retired: Peer | null;
  /** Limits how long the executor may take to start. Null until the broker has requested the start. */
  startTimer: Timer | null;
}

/** The last series of unhandled exceptions in an executor. See peers/spoiled-executors.ts. */
export interface Spoilage {
  readonly state: 'replaced' | 'recovered' | 'failing' | 'in_session';
  /** When its last job failed, in UTC ms. */
  readonly at: number;
  readonly jobId: string;
}

/** The counts and ids of ended jobs that the next `jobs_ended` message will carry. */
export type EndTally = Record<'done' | 'failed' | 'cancelled' | 'skipped' | 'last_ended_at', number> &
  Record<'job_ids' | 'session_ids', string[]>;

export class Peer {
  mode: 'new' | 'client' | 'embedded' | 'worker' = 'new';
  runtimeId = '';
  /** Distinguishes executors that have the same `runtimeId`; see identity.ts. Empty for a client. */
  identity = '';
  /**
   * An executor's pid on this host. `mark` is that process's fingerprint. Both are null if the broker has not found it.
   */
  pid: number | null = null;
  mark: string | null = null;
  /** The executor's name in the policy. */
  name: string | null = null;
  rules: Rules = NO_RULES;
  /** `max_silence_ms` of its `hello`, or 0. */
  silenceMs = 0;
  software: string | null = null;
  extension = false;
  /** Whether the executor gets the outcomes of a job's dependencies in `execute`. */
  wantsResults = false;
  /**
   * The id of the job whose script has started this client, if any. When the client watches another job, the broker
   * assumes that the script is waiting for that job.
   */
  withinJob: string | null = null;
  /** Whether the client's wait has a timeout, so that it cannot be part of a deadlock. */
  hasTimedWait = false;
  /**
   * Whether the client has set `passive_wait`. During a pause or a stop, a queued job normally may start if a running
   * script waits for it. A passive wait leaves that job queued. See sharing/nested-waits.ts.
   */
  hasPassiveWait = false;
  /** The running job on whose behalf this client submits jobs. */
  fromJob: string | null = null;
  /** The pid that a client has given for itself, which is that of its own PID namespace. */
  clientPid: number | null = null;
  /** The pid of the client's parent process, if that is a shell. */
  shellPid: number | undefined = undefined;
  /** The client's process, if it has sent `owns_steps` and the broker can see that process. */
  stepOwner: OwningProcess | undefined = undefined;
  /** Whether the executor has the same pid for itself as for the broker, and so sees the broker's pids. */
  sharesPids = false;
  /** `max_concurrency` of its `hello`. The policy may lower it to `maxConcurrency`. */
  offeredSlots = 0;
  maxConcurrency = 0;
  /** How many executions the executor runs or has prefetched. */
  inFlight = 0;
  /** How many jobs the executor accepts beyond its slots. */
  prefetch = 0;
  /** The tasks whose jobs may be prefetched, because they are idempotent and their last job here ended quickly. */
  readonly quickTasks = new Set<string>();
  readonly tasks = new Map<string, TaskDeclaration>();
  /**
   * The ids of the executions that the executor listed as finished when it reconnected, but had yet to report. They are
   * in the order of its `resume` list.
   */
  owed: readonly string[] = [];
  /** Jobs whose progress and end the broker reports to this connection. */
  readonly watches = new Set<string>();
  /** The bytes of `execute` messages and job outcomes whose delivery is not confirmed yet. See jobs/pacing.ts. */
  untakenBytes = 0;
  /** The part of `untakenBytes` for which the core has not yet requested a confirmation of delivery. */
  bytesSinceReceipt = 0;
  /** Job outcomes that are withheld until the peer has read more. Maps each job id to a size, oldest first. */
  readonly owedOutcomes = new Map<string, number>();
  /** The estimated size of the `execute` messages that are withheld until the peer has read more. */
  withheldOrderBytes = 0;
  /** Ids of requests without a reply. */
  readonly outstanding = new Set<string>();
  /** The last hold that this client has taken, even if it has released it. The journal has a row for that hold. */
  hold: Hold | null = null;
  helloTimer: Timer | null = null;
  /**
   * The executor gets no new jobs until this time, in monotonic ms. It is set after the executor has refused a job. It
   * is infinite if the executor has reported `interrupted`, or if the broker is closing the connection.
   */
  refusingUntil = 0;
  /** If the peer missed a `ping`: monotonic ms of its last message. Otherwise null. */
  silentSince: number | null = null;
  /** The number of unanswered pings to an executor without `reelhost.1`. See jobs/start-probe.ts. */
  owedPongs = 0;
  /** The id of the last execution that the executor has dropped without starting it. See jobs/start-probe.ts. */
  lastDroppedId: string | null = null;
  /**
   * Whether the executor has run a job without sending `started` first. A missing `started` then does not prove that it
   * has dropped a job. See jobs/start-probe.ts.
   */
  worksUnannounced = false;
  /** The broker is closing this connection. */
  leaving = false;
  closed = false;
  /** Whether the supervisor has reported the executor's exit before the connection ended. */
  hasExited = false;
  /** When the executor's idle time began, in monotonic ms. It is reset whenever one of its executions ends. */
  workedAt: number;
  idleTimer: Timer | null = null;
  /**
   * The timer that polls an executor after it has unregistered its last task. If the executor turns out not to be
   * stopping, other executors may take over its ops. See sharing/kept-ops.ts.
   */
  withdrawalTimer: Timer | null = null;
  /** Whether the executor gets no more jobs, usually because it is about to be stopped for standby or eviction. */
  isRetired = false;
  /** The first jobs that have ended with an unhandled exception since the executor's last success. */
  readonly unhandledJobs = new Set<string>();
  /** Whether the executor waits for its supervisor to replace it. See peers/spoiled-executors.ts. */
  isSpoiled = false;
  /** Whether this peer has no connection, and stands in for an executor on standby. */
  isPlaceholder = false;

  /**
   * - `connectedAt`: monotonic ms
   * - `socket`: the executor's own socket, or null for the main socket
   * - `isForeign`: the peer came through a shared socket, and was not identified as the host's owner
   * - `uid`: the user id of such a peer, unless its lookup has failed
   */
  constructor(
    readonly id: ConnectionId,
    readonly connectedAt: number,
    readonly socket: string | null,
    readonly isForeign: boolean,
    readonly uid: number | undefined = undefined,
  ) {
    this.workedAt = connectedAt;
  }
}

/**
 * Whether a peer is the executor that was given this execution, or a replacement for that executor in the same process.
 * Either one knows whether the execution is still running.
 */
export function isExecutorOf(peer: Peer, { runtimeId, pid, terms }: StoredExecution): boolean {
  const isInProcess = pid !== null && pid === peer.pid && terms.mark === peer.mark;
  return runtimeId === peer.runtimeId && (isSameProcess(terms.identity, peer.identity) || isInProcess);
}

/** How long an executor may be silent in a job; 0 for the broker's default. */
export function allowedSilenceMs(peer: Pick<Peer, 'rules' | 'silenceMs'>): number {
  return peer.rules.max_silence_ms ?? peer.silenceMs;
}

/** A peer's name in the log. */
export function loggedName(peer: Peer): string {
  return peer.name ?? peer.software ?? peer.runtimeId;
}
