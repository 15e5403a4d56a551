/** What the core may ask while it decides. It changes nothing, except for directories, sockets and claims. */

import type { HostPolicy, Inspect } from '@reelhost/protocol';
import type { HostProcess } from './model/identity.js';
import type { Job, JsonText } from './model/job.js';
import type { OpLists } from './model/peer.js';
import type { ResidentRecord } from './model/resident.js';
import type { Session } from './model/session.js';
import type { StepRecord } from './model/step-record.js';

/** The jobs and sessions that are in the journal and not in memory. */
export interface Archive {
  /** A job, `expired` when only its id is kept, or null. */
  findJob(id: string): Job | 'expired' | null;
  readArgs(job: StoredPayload): JsonText;
  readResult(job: Job): JsonText | null;
  /** Ids of the jobs that name this one in `after` and have not succeeded, oldest first. */
  dependentsOf(id: string): string[];
  findStep(root: string, path: string): StepRecord | null;
  stepRecords(root: string): StepRecord[];
  countSteps(root: string): number;
  /** The latest job of each step of the root `id`, oldest first. */
  listSteps(request: PageRequest): JobPage;
  /** Some of the root's steps that have failed at `since` or later, the last to fail first. */
  failedSteps(root: string, since: number): Job[];
  findSession(id: string): Session | null;
  /** Newest first. All jobs, those that ended in a state, or those of the session `id` or whose id begins with it. */
  listJobs(request: PageRequest): JobPage;
  /** With `id` only sessions whose id, or one of whose labels, begins with it. */
  listSessions(request: PageRequest): SessionPage;
  /** The latest `limit` jobs outside sessions, and as many sessions, that ended at `since` (UTC ms) or later. Oldest first. */
  listEnded(since: number, limit: number): Ended;
  taskNames(): string[];
  /** By the executor's name. */
  keptOps(): Map<string, OpLists>;
  /** The same. */
  residents(): Map<string, ResidentRecord>;
}

/** A cursor is opaque. */
export type PageRequest = Pick<Inspect, 'state' | 'limit' | 'cursor' | 'id' | 'tasks' | 'top_level'>;

/** What is needed to find the arguments of a job in the journal. */
export type StoredPayload = Pick<Readonly<Job>, 'id' | 'seq' | 'args' | 'completedAt'>;

export type JobPage = { readonly jobs: Job[]; readonly nextCursor: string | null };
export type Ended = { readonly jobs: Job[]; readonly sessions: Session[] };
export type SessionPage = { readonly sessions: Session[]; readonly nextCursor: string | null };

/** The host around the broker. */
export interface World {
  facts(): JournalFacts;
  readonly processes: Processes;
  /** The host's monotonic clock in ms when `Moment.mono` is 0. It goes on across restarts of the broker. */
  readonly hostClockMs: number;
  /** That of the host. Only its owner can submit a job with a looser one. */
  readonly umask: number;
  /** Whether the work gate is closed. */
  isPaused(): boolean;
  /** The policy at the start. */
  readonly policy: HostPolicy;
  /** Reads the policy again and opens its sockets. Returns a sentence if it is wrong. */
  reloadPolicy(): HostPolicy | string;
  /** Makes the directory of a session. One that is there already is kept. @throws the error of the file system */
  makeDirectory(sessionId: string): void;
  /** Whether an executor has pinned cached sources in the session. */
  hasPins(sessionId: string): boolean;
  /** Whether a process of the host's owner has announced a `retry` of this job, or this schedule order. It counts once. */
  takeClaim(jobId: string): boolean;
  /** Gives a job a durable copy of its schedule's order. After a failure the job has none, and fails with `no_order`. */
  copyOrder(orderId: string, jobId: string): void;
}

export interface Processes {
  /** The process that has this pid in this PID namespace. Null in any doubt. */
  find(pid: number, namespace: string | null): HostProcess | null;
  isRunning(process: HostProcess): boolean;
  /** Whether programs of a dead executor still run, or the guard that ends them. */
  hasLeftPrograms(executor: HostProcess, instanceId: string | null): boolean;
}

/** The journal's file, for `inspect` `stats` and with its names. */
export interface JournalFacts {
  readonly durability: 'full' | 'normal';
  readonly bytes: number;
  readonly wal_bytes: number;
  /** Finished jobs by state. */
  readonly finished: Readonly<Record<string, number>>;
  /** The steps among them. */
  readonly finishedSteps?: Readonly<Record<string, number>>;
  /** The damaged journal that was set aside at this start, if any. */
  readonly set_aside: string | null;
  /** Why accepted jobs of the last run are missing, or null. */
  readonly lost: string | null;
}

/** Randomness, which a core may not make itself. */
export interface Entropy {
  /** 32 lower-case hex digits, never all zero. */
  jobId(): string;
  /** 24 url-safe characters. */
  token(): string;
  /** Uniform integer in 0..max. */
  upTo(max: number): number;
}
