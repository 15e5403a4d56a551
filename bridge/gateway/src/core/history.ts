/** Defines the fields of a job that the job list and the dashboard show. */
import type { JobState } from './transitions.js';
import type { Waiting } from './waiting.js';

/** The values of the `state` filter. */
export const STATE_FILTERS: ReadonlyMap<string, readonly JobState[]> = new Map<string, readonly JobState[]>([
  ['waiting', ['Queued']],
  ['running', ['Assigned', 'Running']],
  ['finished', ['Succeeded', 'Failed', 'Expired', 'Cancelled']],
  ['succeeded', ['Succeeded']],
  ['failed', ['Failed', 'Expired']],
  ['cancelled', ['Cancelled']],
]);

/** In which role a caller cancels a job. Its token does not show that, because a sender may hold the internal token. */
export const CANCELLERS = ['operator', 'sender', 'timeout'] as const;
export type Canceller = (typeof CANCELLERS)[number];

/** What has become of an attempt's work. */
export interface Sequel {
  /** Whether a newer job is another attempt at this job's work. */
  readonly hasLaterAttempt: boolean;
  /** Whether the newest attempt is on another runner than this one was. */
  readonly hasGoneElsewhere: boolean;
}

export const NO_SEQUEL: Sequel = { hasLaterAttempt: false, hasGoneElsewhere: false };

export interface JobSummary extends Sequel {
  readonly id: string;
  readonly name: string | null;
  /** Absent for a job of the operator. */
  readonly sender?: string | undefined;
  readonly state: JobState;
  readonly jobType: string;
  /** The offered task that the job runs, or null. */
  readonly task: string | null;
  readonly target: string;
  readonly orgId: string;
  readonly executionId: string;
  readonly runnerId: string | null;
  readonly runnerName: string | null;
  readonly createdAt: string | null;
  readonly startedAt: string | null;
  readonly finishedAt: string | null;
  readonly cancel: { readonly reason: string; readonly why: string | null; readonly by?: Canceller } | null;
  readonly error: { readonly code: string; readonly message: string; readonly op?: string } | null;
  readonly waiting: Waiting | null;
}

/** The number of jobs that match a filter. Unless it `isExact`, the count has stopped early and there may be more. */
export interface JobTotal {
  readonly total: number;
  readonly isExact: boolean;
}

/**
 * One page of the job list. `next` is the cursor of the following page. A search may return a short or empty page even
 * though more pages follow.
 */
export interface JobPage {
  readonly jobs: readonly JobSummary[];
  readonly next: string | null;
}

/** A failed op. If `op` is null, the whole job failed. */
export interface FailureDetail {
  readonly at: string;
  readonly op: string | null;
  readonly runnerId: string | null;
  readonly runnerName: string | null;
  readonly class: 'input' | 'runner';
  readonly code: string;
  readonly message: string;
  readonly log: string | null;
}
