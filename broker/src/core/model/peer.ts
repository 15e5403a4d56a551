/** A connected process. Its registrations and capacity end with the connection. */

import { RawJson, type TaskDeclaration } from '@reelhost/protocol';
import type { Hold } from './hold.js';
import { isSameProcess } from './identity.js';
import type { StoredExecution } from './job.js';
import { NO_RULES, type Rules } from './needs.js';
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

export interface Servers {
  /** They list their ops. Each op that one of them lists is theirs alone. */
  readonly owners: Set<Peer>;
  /** They serve everything else. */
  readonly others: Set<Peer>;
}

/** The ops that an executor has listed, and the identity of its process. See sharing/kept-ops.ts. */
export type OpLists = readonly { readonly task: string; readonly ops: readonly string[]; readonly identity?: string }[];

/** An executor that is stopped for lack of work. See sharing/standby.ts. */
export interface Standby {
  /** Has its tasks and rules, but no connection. */
  readonly placeholder: Peer;
  /** The connection of the process that was found idle. Null if none has run yet. */
  readonly retired: Peer | null;
  /** Set once its start has been requested. */
  startTimer: Timer | null;
}

/** The fields of the next `jobs_ended`. */
export type EndTally = Record<'done' | 'failed' | 'cancelled' | 'skipped' | 'last_ended_at', number> &
  Record<'job_ids' | 'session_ids', string[]>;

export class Peer {
  mode: 'new' | 'client' | 'embedded' | 'worker' = 'new';
  runtimeId = '';
  /** See identity.ts. Empty for a client. */
  identity = '';
  /** An executor's pid on this host, and the mark of that process. Null if the broker has not found it. */
  pid: number | null = null;
  mark: string | null = null;
  /** Its name in the policy. */
  name: string | null = null;
  rules: Rules = NO_RULES;
  /** `max_silence_ms` of its `hello`, or 0. */
  silenceMs = 0;
  software: string | null = null;
  extension = false;
  /** It gets the outcomes of dependencies in `execute`. */
  wantsResults = false;
  /** The job that waits for whatever this client watches. */
  withinJob: string | null = null;
  /** That wait ends by itself, so it is no part of a deadlock. */
  hasTimedWait = false;
  /** That wait starts no job during a pause or a stop. */
  hasPassiveWait = false;
  /** The running job for which it submits jobs. */
  fromJob: string | null = null;
  /** Its parent process, if that is a shell. */
  shellPid: number | undefined = undefined;
  /** `max_concurrency` of its `hello`. The policy may lower it to `maxConcurrency`. */
  offeredSlots = 0;
  maxConcurrency = 0;
  /** Executions that it runs, or that wait there for a slot. */
  inFlight = 0;
  /** How many may wait there. */
  prefetch = 0;
  /** Tasks whose jobs may: they may run again, and the last one was over at once. */
  readonly quickTasks = new Set<string>();
  readonly tasks = new Map<string, TaskDeclaration>();
  /** Executions whose reports it owed when it came back, in the order of `resume`. */
  owed: readonly string[] = [];
  /** Jobs whose progress and end the broker reports to this connection. */
  readonly watches = new Set<string>();
  /** Bytes of orders and outcomes without a receipt, and those for which none is requested yet. See jobs/pacing.ts. */
  untakenBytes = 0;
  bytesSinceReceipt = 0;
  /** The sizes of the outcomes that wait until it has read more, by job and oldest first. */
  readonly owedOutcomes = new Map<string, number>();
  /** An estimate of the orders that wait for the same. */
  withheldOrderBytes = 0;
  /** Ids of requests without a reply. */
  readonly outstanding = new Set<string>();
  /** Its last hold as a client, held or not. The journal has a row for it. */
  hold: Hold | null = null;
  helloTimer: Timer | null = null;
  /** The peer has refused work. It gets none before this monotonic ms. */
  refusingUntil = 0;
  /** If the peer missed a `ping`: monotonic ms of its last message. Otherwise null. */
  silentSince: number | null = null;
  /** Unanswered pings to a plain executor. See jobs/start-probe.ts. */
  owedPongs = 0;
  /** The latest execution that its pongs have freed. */
  lastDroppedId: string | null = null;
  /** It has shown that it may work on a job without `started`, so its pongs prove nothing. */
  worksUnannounced = false;
  /** The broker is closing this connection. */
  leaving = false;
  closed = false;
  /** Its supervisor has reported its exit before the connection ended. */
  hasExited = false;
  /** Monotonic ms from which an executor counts as idle. */
  workedAt: number;
  idleTimer: Timer | null = null;
  /** Runs after it has withdrawn its last task. See sharing/kept-ops.ts. */
  withdrawalTimer: Timer | null = null;
  /** It was found idle and is about to be stopped. It gets no more jobs. */
  isRetired = false;
  /** It stands in for an executor on standby. */
  isPlaceholder = false;

  /**
   * - `connectedAt`: monotonic ms
   * - `socket`: the executor's own one, or null for the main socket
   * - `isForeign`: it came through a socket that other users can open
   */
  constructor(
    readonly id: ConnectionId,
    readonly connectedAt: number,
    readonly socket: string | null,
    readonly isForeign: boolean,
  ) {
    this.workedAt = connectedAt;
  }
}

/** Whether a peer is the executor of this run, or has replaced it in its process. Either way it knows what still runs. */
export function isExecutorOf(peer: Peer, { runtimeId, pid, terms }: StoredExecution): boolean {
  const isInProcess = pid !== null && pid === peer.pid && terms.mark === peer.mark;
  return runtimeId === peer.runtimeId && (isSameProcess(terms.identity, peer.identity) || isInProcess);
}

/** How long an executor may be silent in a job; 0 for the broker's default. */
export function allowedSilenceMs(peer: Pick<Peer, 'rules' | 'silenceMs'>): number {
  return peer.rules.max_silence_ms ?? peer.silenceMs;
}

/** What the log calls a peer. */
export function loggedName(peer: Peer): string {
  return peer.name ?? peer.software ?? peer.runtimeId;
}
