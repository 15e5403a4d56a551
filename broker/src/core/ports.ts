/**
 * Defines the interfaces through which the core queries the journal and the host. Their only side effects are on
 * directories, sockets, the files that `takeClaim` consumes, and stored orders.
 */

import type { PauseTarget } from '@reelhost/daemon/pauses/pause-target';
import type { HostPolicy, Inspect } from '@reelhost/protocol';
import type { HostProcess } from './model/identity.js';
import type { Job, JsonText } from './model/job.js';
import type { OpLists } from './model/peer.js';
import type { Registration, ResidentRecord } from './model/resident.js';
import type { Session } from './model/session.js';
import type { StepRecord } from './model/step-record.js';

/** The core's read access to the journal, for the jobs, sessions and other data that it does not keep in memory. */
export interface Archive {
  /** Finds a job. Returns `expired` if the journal has kept only the job's id, and null if the id is unknown. */
  findJob(id: string): Job | 'expired' | null;
  readArgs(job: StoredPayload): JsonText;
  readResult(job: Job): JsonText | null;
  /** Ids of the jobs that name this one in `after` and have not succeeded, oldest first. */
  dependentsOf(id: string): string[];
  findStep(root: string, path: string): StepRecord | null;
  stepRecords(root: string): StepRecord[];
  countSteps(root: string): number;
  /** Lists the latest job of each step within the top-level job `request.id`, oldest first. */
  listSteps(request: PageRequest): JobPage;
  /** Lists a limited number of the root job's steps that failed at `since` or later, latest first. */
  failedSteps(root: string, since: number): Job[];
  findSession(id: string): Session | null;
  /**
   * Lists jobs, newest first. With `request.state`, lists the jobs that ended in that state. Otherwise `request.id`
   * matches a job's session id or a prefix of its own id.
   */
  listJobs(request: PageRequest): JobPage;
  /** Lists sessions. With `id`, lists only those whose id or one of whose labels has that prefix. */
  listSessions(request: PageRequest): SessionPage;
  /**
   * Lists the latest `limit` jobs outside sessions, and as many sessions, that ended at `since` (UTC ms) or later. The
   * oldest come first.
   */
  listEnded(since: number, limit: number): Ended;
  taskNames(): string[];
  /** The ops that each executor has declared, as stored in the journal, by executor name. */
  keptOps(): Map<string, OpLists>;
  /** The stored records of resident executors, by name. */
  residents(): Map<string, ResidentRecord>;
  /** What each other executor has registered last, by name. */
  registrations(): Map<string, Registration>;
}

/** The filters and the position of a page. The cursor is opaque. */
export type PageRequest = Pick<Inspect, 'state' | 'limit' | 'cursor' | 'id' | 'tasks' | 'queue' | 'top_level'>;

/** The fields needed to find the arguments of a job in the journal. */
export type StoredPayload = Pick<Readonly<Job>, 'id' | 'seq' | 'args' | 'completedAt'>;

export type JobPage = { readonly jobs: Job[]; readonly nextCursor: string | null };
export type Ended = { readonly jobs: Job[]; readonly sessions: Session[] };
export type SessionPage = { readonly sessions: Session[]; readonly nextCursor: string | null };

/** The core's access to the host: its processes, clock, policy and files. */
export interface World {
  facts(): JournalFacts;
  readonly processes: Processes;
  /**
   * The offset in ms that converts `Moment.mono` to the host's monotonic clock. Unlike `Moment.mono`, the host's clock
   * keeps counting across restarts of the broker.
   */
  readonly hostClockMs: number;
  /** The host's umask. Only the owner can submit a job with a more permissive one. */
  readonly umask: number;
  /** Whether `reelhost pause` or a `[guest]` rule has paused the host. */
  isPaused(): boolean;
  /** The tasks, executors and queues that the owner has paused by name. */
  pauses(): readonly PauseTarget[];
  /** The host's policy file as it was read when the broker started. */
  readonly policy: HostPolicy;
  /** Reads the policy again and opens its sockets. Returns an error message if the policy is invalid. */
  reloadPolicy(): HostPolicy | string;
  /** Creates a session's directory unless it exists. @throws the error of the file system */
  makeDirectory(sessionId: string): void;
  /** Whether an executor has pinned cached sources in the session. */
  hasPins(sessionId: string): boolean;
  /**
   * Consumes the claim file for a job or a schedule's order, and returns whether it existed. The owner's CLI writes
   * that file before a request, to prove that the request comes from the host's owner.
   */
  takeClaim(jobId: string): boolean;
  /** Gives a job a durable copy of its schedule's order. If the copy fails, the job fails with `no_order`. */
  copyOrder(orderId: string, jobId: string): void;
  /** Whether the job's executor has marked that it is ending the job's program. */
  hasEndingMarker(jobId: string): boolean;
  /** The path of that marker. */
  endingMarkerOf(jobId: string): string;
}

export interface Processes {
  /** Finds the process with this pid in this PID namespace. Returns null unless the match is certain. */
  find(pid: number, namespace: string | null): HostProcess | null;
  isRunning(process: HostProcess): boolean;
  /** Whether a process has ended or has begun to. The first process of a PID namespace ends after all the others. */
  isExiting(process: HostProcess): boolean;
  /** Whether a dead executor's programs, or their guard, are still running. */
  hasLeftPrograms(executor: HostProcess, instanceId: string | null): boolean;
}

/** Statistics of the journal, under the field names of `inspect` `stats`. */
export interface JournalFacts {
  readonly durability: 'full' | 'normal';
  readonly bytes: number;
  readonly wal_bytes: number;
  /** Finished jobs by state. */
  readonly finished: Readonly<Record<string, number>>;
  /** The finished jobs that are steps, by state. */
  readonly finishedSteps?: Readonly<Record<string, number>>;
  /** The damaged journal that was set aside at this start, if any. */
  readonly set_aside: string | null;
  /** Explains why jobs that the previous broker had accepted are missing from the journal. Otherwise null. */
  readonly lost: string | null;
}

/** The source of random values. It is injected, so that the core stays deterministic. */
export interface Entropy {
  /** 32 lower-case hex digits, never all zero. */
  jobId(): string;
  /** 24 url-safe characters. */
  token(): string;
  /** Uniform integer in 0..max. */
  upTo(max: number): number;
}
