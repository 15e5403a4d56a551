/**
 * Defines the fleet's status: the queue, the runners (machines), their jobs and the failures. All viewers share one
 * snapshot, which {@link viewOf} filters and truncates for each request, so that responses stay small.
 */
import type { Cause } from './causes.js';
import type { Sequel } from './history.js';
import type { Quarantine } from './quarantine.js';
import type { Candidate } from './waiting.js';

/** Counts the jobs of one type that are queued (`waiting`) or assigned to a runner (`held`). */
export interface QueueRow {
  readonly jobType: string;
  readonly target: string;
  readonly waiting: number;
  /** When the job that has waited longest was created. */
  readonly oldestAt: string | null;
  readonly held: number;
  /** The number of waiting jobs that no connected runner could take, even if it had a free slot. */
  readonly unserved: number;
  /**
   * The organisation of the unserved jobs, or null if there are none. If they belong to several, this is one of them.
   */
  readonly unservedOrg: string | null;
  /** Why the unserved jobs wait, or null. */
  readonly unservedWhy: string | null;
}

/**
 * Counts the queued and assigned jobs of one task. If `task` is null, the row counts the jobs of one type that run no
 * task.
 */
export interface TaskQueueRow extends QueueRow {
  readonly task?: string | null;
}

/**
 * `draining`: the runner itself takes no new work. `paused`: the operator has paused it. `away`: it is disconnected.
 */
export type MachineState = 'online' | 'paused' | 'draining' | 'quarantined' | 'away';

/** A runner's current activity for one job. */
export interface Doing {
  /**
   * `away` means that the runner is disconnected. It may resume the job until the lease expires. `lost` means that the
   * runner is connected but no longer holds the job, which the gateway has not ended yet.
   */
  readonly state: 'offered' | 'running' | 'stopping' | 'away' | 'lost';
  /** The running op. Only the gateway to which the runner is connected knows its name. */
  readonly op: string | null;
  readonly stage: string | null;
  readonly percent: number | null;
}

export interface OfferedTask {
  readonly name: string;
  /** The runner's quarantine for this task alone, or null. */
  readonly quarantine: Quarantine<string> | null;
}

export interface Machine {
  /** `device:<id>` or `pool:<name>`. */
  readonly key: string;
  /** The name that the runner gave itself, or its id. */
  readonly name: string;
  readonly kind: 'Desktop' | 'CloudPool';
  readonly orgId: string | null;
  readonly state: MachineState;
  /** Whether the operator has paused the runner, even if it is disconnected. */
  readonly isPaused: boolean;
  /** Why the runner is `paused` or `draining`. A disconnected runner can have only the operator's pause. */
  readonly causes: readonly Cause[];
  /** When the runner entered its state, or null if that is unknown. */
  readonly since: string | null;
  readonly slots: number;
  readonly version: string | null;
  /** Whether the runner gets no work because its version is below the gateway's minimum. */
  readonly isOutdated: boolean;
  /**
   * The runner's quarantine, or null. It stays set after its `until` time, while the runner gets one trial job at a
   * time.
   */
  readonly quarantine: Quarantine<string> | null;
  /** The tasks that the runner offers, or offered when it was last connected. */
  readonly tasks: readonly OfferedTask[];
  /** Whether the runner is connected but advertises no job type. */
  readonly offersNothing: boolean;
  /** When the runner last reported that another host uses its identity, if that was within a day. */
  readonly sharedKeyAt: string | null;
  readonly ffmpegVersion: string | null;
  readonly labels: readonly string[];
  readonly jobs: number;
  /** The activity of the runner's oldest job, or null. */
  readonly doing: Doing | null;
}

/** A host that was revoked within the last day. */
export interface Revoked extends Pick<Machine, 'key' | 'name' | 'orgId' | 'since'> {
  readonly state: 'revoked';
}

/** A job that is assigned to a runner. */
export interface Work extends Doing {
  readonly jobId: string;
  readonly name: string | null;
  /** Absent for a job of the operator. */
  readonly sender?: string | undefined;
  readonly jobType: string;
  /** The offered task that the job runs, or null. */
  readonly task?: string | null;
  readonly orgId: string;
  readonly executionId: string;
  readonly machine: string;
  readonly startedAt: string | null;
  /** The runner's own text about its speed and the time left. */
  readonly detail: string | null;
}

/** A job that failed, timed out or lost its runner, or a failed op of a job. */
export interface Failure extends Sequel {
  readonly jobId: string;
  readonly name: string | null;
  /** Absent for a job of the operator. */
  readonly sender?: string | undefined;
  readonly jobType: string;
  /** The offered task that the job runs, or null. */
  readonly task?: string | null;
  readonly orgId: string;
  readonly executionId: string;
  /** The op, or null if the whole job failed. */
  readonly op: string | null;
  readonly machine: string | null;
  readonly at: string;
  /** `input`: the request was wrong. `runner`: the runner failed. `platform`: the runner was lost. */
  readonly reason: 'input' | 'runner' | 'platform';
  readonly code: string;
  readonly message: string;
  /** False for a failed op with which its job has not ended. */
  readonly endedJob: boolean;
  /** The runner's current quarantine for the job's task, or null. */
  readonly taskQuarantine?: Quarantine<string> | null;
}

/** The whole fleet's status at one moment. */
export interface Snapshot {
  readonly queue: readonly QueueRow[];
  readonly taskQueue: readonly TaskQueueRow[];
  readonly machines: readonly Machine[];
  readonly revoked: readonly Revoked[];
  readonly work: readonly Work[];
  readonly failures: readonly Failure[];
  readonly candidates?: readonly Candidate[];
}

/** The first rows of a list, and the list's total length. */
export interface Part<T> {
  readonly total: number;
  readonly list: readonly T[];
}

/**
 * A filtered view of the fleet. `counts` ignores the filter. `counts.faulty` is the number of `draining` runners that
 * drain because of a fault, such as a full disk.
 */
export interface Fleet {
  readonly counts: Readonly<Record<MachineState | 'faulty' | 'waiting' | 'held' | 'slots', number>>;
  readonly queue: Part<QueueRow>;
  /** The same jobs as in `queue`, with a row for each task. */
  readonly taskQueue: Part<TaskQueueRow>;
  readonly machines: Part<Machine>;
  readonly revoked: Part<Revoked>;
  readonly work: Part<Work>;
  readonly failures: Part<Failure>;
}

/** A viewer's query. `find` keeps the rows that contain this text, and `most` is the maximum length of each list. */
export interface Question {
  readonly find: string;
  readonly most: number;
}

/** What the dashboard shows during an outage of the database. */
export const DATABASE_TROUBLE = 'The database is unavailable. Anything below may be out of date.';

/** The default number of rows in each list. */
export const USUAL_ROWS = 50;
export const MOST_ROWS = 1_000;

export function viewOf(snapshot: Snapshot, { find, most }: Question): Fleet {
  const wanted = folded(find.trim());
  const part = <T extends object>(rows: readonly T[]): Part<T> => {
    const found = wanted === '' ? rows : rows.filter((row) => has(row, wanted));
    return { total: found.length, list: found.slice(0, most) };
  };
  const { queue, taskQueue, machines, revoked, work, failures } = snapshot;
  const counts = {
    online: 0,
    paused: 0,
    draining: 0,
    quarantined: 0,
    away: 0,
    faulty: 0,
    waiting: 0,
    held: 0,
    slots: 0,
  };
  for (const { state, slots, causes } of machines) {
    counts[state] += 1;
    if (state === 'draining' && causes.some(({ isFault }) => isFault)) counts.faulty += 1;
    if (state === 'online') counts.slots += slots;
  }
  for (const { waiting, held } of queue) {
    counts.waiting += waiting;
    counts.held += held;
  }
  return {
    counts,
    queue: part(queue),
    taskQueue: part(taskQueue),
    machines: part(machines),
    revoked: part(revoked),
    work: part(work),
    failures: part(failures),
  };
}

function has(row: Partial<Pick<Machine, 'causes' | 'tasks'>>, wanted: string): boolean {
  const { causes = [], tasks = [] } = row;
  const values = [...Object.values(row), ...causes.map(({ text }) => text), ...tasks.map(({ name }) => name)];
  return values.some((value) => typeof value === 'string' && folded(value).includes(wanted));
}

/**
 * Normalizes a text for searching. Names are often file names, which macOS stores in decomposed Unicode. The lower case
 * of "İ" is an "i" with a second dot, which is dropped.
 */
export function folded(text: string): string {
  return text.toLowerCase().replaceAll('i\u0307', 'i').normalize();
}

/** Truncates a text to at most `most` characters, and marks the cut with an ellipsis. */
export function short(text: string, most: number): string {
  return text.length <= most ? text : `${text.slice(0, most - 1)}…`;
}
