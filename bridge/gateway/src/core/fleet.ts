/**
 * The fleet as people look at it: what waits, which machines are there, what they do, what failed. A snapshot is made
 * once for all who look. {@link viewOf} cuts it to what one of them has asked for, so that an answer stays small.
 */
import type { Cause } from './causes.js';
import type { Quarantine } from './quarantine.js';
import type { Candidate } from './waiting.js';

/** Waiting and held jobs of one type. */
export interface QueueRow {
  readonly jobType: string;
  readonly target: string;
  readonly waiting: number;
  /** When the job that has waited longest was created. */
  readonly oldestAt: string | null;
  readonly held: number;
  /** Waiting jobs that no connected machine can do. */
  readonly unserved: number;
  /** The organisation of some of them, or null. */
  readonly unservedOrg: string | null;
  /** Why those wait, or null. */
  readonly unservedWhy: string | null;
}

/** Waiting and held jobs of one task, or with `task` null those of one type that run no task. */
export interface TaskQueueRow extends QueueRow {
  readonly task?: string | null;
}

/** `draining`: the machine itself takes no new work. `paused`: somebody paused it here. */
export type MachineState = 'online' | 'paused' | 'draining' | 'quarantined' | 'away';

/** What a machine does for a job. */
export interface Doing {
  /** `away`: the machine may come back to the job while its lease runs. */
  readonly state: 'offered' | 'running' | 'stopping' | 'away';
  /** The op that runs now. Only the gateway of the machine knows its name. */
  readonly op: string | null;
  readonly stage: string | null;
  readonly percent: number | null;
}

export interface OfferedTask {
  readonly name: string;
  /** It holds only for this task. */
  readonly quarantine: Quarantine<string> | null;
}

export interface Machine {
  /** `device:<id>` or `pool:<name>`. */
  readonly key: string;
  /** The name that it gave itself, or its id. */
  readonly name: string;
  readonly kind: 'Desktop' | 'CloudPool';
  readonly orgId: string | null;
  readonly state: MachineState;
  /** Also while it is away. */
  readonly isPaused: boolean;
  /** Why it is `paused` or `draining`. A runner that is away can have only the operator's pause. */
  readonly causes: readonly Cause[];
  /** When its state began. Null if nobody knows. */
  readonly since: string | null;
  readonly slots: number;
  readonly version: string | null;
  /** Whether the gateway gives it no work because it is too old. */
  readonly isOutdated: boolean;
  /** Also during the trial that follows it. */
  readonly quarantine: Quarantine<string> | null;
  /** The tasks that it offers, or offered when it was last connected. */
  readonly tasks: readonly OfferedTask[];
  /** It is connected, but advertises no job type. */
  readonly offersNothing: boolean;
  /** When it last reported that another host uses its identity, if that was within a day. */
  readonly sharedKeyAt: string | null;
  readonly ffmpegVersion: string | null;
  readonly labels: readonly string[];
  readonly jobs: number;
  /** The oldest of its jobs. */
  readonly doing: Doing | null;
}

/** A job in the hands of a machine. */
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
  /** Speed and time left, in the words of the machine. */
  readonly detail: string | null;
}

/** A job that failed, or that its machine lost; or one of its ops that failed. */
export interface Failure {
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
  /** `input`: the order is wrong. `runner`: the machine failed. `platform`: the machine was lost. */
  readonly reason: 'input' | 'runner' | 'platform';
  readonly code: string;
  readonly message: string;
  /** The quarantine that the machine has at present for the job's task, or null. */
  readonly taskQuarantine?: Quarantine<string> | null;
}

/** Everything, as it was at one moment. */
export interface Snapshot {
  readonly queue: readonly QueueRow[];
  readonly taskQueue?: readonly TaskQueueRow[];
  readonly machines: readonly Machine[];
  readonly work: readonly Work[];
  readonly failures: readonly Failure[];
  readonly candidates?: readonly Candidate[];
}

/** A part of a list, and how long the list is. */
export interface Part<T> {
  readonly total: number;
  readonly list: readonly T[];
}

/** What somebody sees. `counts` are those of the whole fleet, whatever was asked; `faulty` is a part of `draining`. */
export interface Fleet {
  readonly counts: Readonly<Record<MachineState | 'faulty' | 'waiting' | 'held' | 'slots', number>>;
  readonly queue: Part<QueueRow>;
  /** The same jobs as in `queue`, with a row for each task. */
  readonly taskQueue?: Part<TaskQueueRow>;
  readonly machines: Part<Machine>;
  readonly work: Part<Work>;
  readonly failures: Part<Failure>;
}

/** `find` keeps rows that contain this text. `most` limits each list. */
export interface Question {
  readonly find: string;
  readonly most: number;
}

/** Rows of each list, unless more are asked for. */
export const USUAL_ROWS = 50;
export const MOST_ROWS = 1_000;

export function viewOf(snapshot: Snapshot, { find, most }: Question): Fleet {
  const wanted = find.trim().toLowerCase();
  const part = <T extends object>(rows: readonly T[]): Part<T> => {
    const found = wanted === '' ? rows : rows.filter((row) => has(row, wanted));
    return { total: found.length, list: found.slice(0, most) };
  };
  const { queue, taskQueue = queue, machines, work, failures } = snapshot;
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
    work: part(work),
    failures: part(failures),
  };
}

function has(row: { readonly causes?: readonly Cause[] }, wanted: string): boolean {
  const values = [...Object.values(row), ...(row.causes ?? []).map(({ text }) => text)];
  return values.some((value) => typeof value === 'string' && value.toLowerCase().includes(wanted));
}

/** A text of a stranger, cut to what a row can show. */
export function short(text: string, most: number): string {
  return text.length <= most ? text : `${text.slice(0, most - 1)}…`;
}
