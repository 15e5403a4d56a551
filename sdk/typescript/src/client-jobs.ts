/** Declares a client's list of jobs, and reads a page of it from the reply to `inspect`. */
import type { JobState, JobView, JsonValue, ProgressReport } from '@reelhost/protocol';
import { type JobInfo, jobInfo } from './client-views.js';

/** Selects a page of jobs. */
export interface JobQuery {
  /** `failed` selects the jobs that have a `failure`, whatever their state. */
  readonly state?: JobState | 'failed' | undefined;
  readonly task?: string | undefined;
  readonly queue?: string | undefined;
  /** The most jobs of the page, 1 to 500; default 100. */
  readonly limit?: number | undefined;
  /** `nextCursor` of the page before. */
  readonly cursor?: string | null | undefined;
}

/** A job in a list. Times are UTC milliseconds. */
export interface ListedJob extends JobInfo {
  readonly createdAt: number;
  /** When its last execution began. */
  readonly startedAt: number | null;
  readonly name?: string;
  /** Why it has failed, in one line. */
  readonly failure?: string;
  /** The latest report of a running job. */
  readonly progress?: ProgressReport;
}

/** A page of jobs. It may be short or empty although more follow; only the last has no `nextCursor`. */
export interface JobPage {
  readonly jobs: readonly ListedJob[];
  readonly nextCursor: string | null;
}

type ListedView = JobView &
  Pick<ListedJob, 'name' | 'failure' | 'progress'> & { readonly created_at: number; readonly started_at?: number };

/** `queue` is applied here too, because a broker before 0.17.0 ignores it. */
export function listedJobs(data: JsonValue, queue: string | undefined): ListedJob[] {
  return (data as unknown as readonly ListedView[])
    .filter((job) => queue === undefined || job.queue === queue)
    .map((job) => {
      const listed: { -readonly [K in keyof ListedJob]: ListedJob[K] } = Object.assign(jobInfo(job), {
        createdAt: job.created_at,
        startedAt: job.started_at ?? null,
      });
      if (job.name !== undefined) listed.name = job.name;
      if (job.failure !== undefined) listed.failure = job.failure;
      if (job.progress !== undefined) listed.progress = job.progress;
      return listed;
    });
}
