/** Defines what a session receives from its engine client, and the events that it reports. */
import type { GatewayApi, Json } from '../gateway/gateway-api.js';
import type { JobOrder } from '../gateway/job.js';
import type { Keepalive } from '../gateway/keepalive.js';
import type { Lookahead } from '../gateway/lookahead.js';
import type { OpenJobs } from '../gateway/open-jobs.js';
import type { TaskJob } from './task-job.js';

/** An event of running work. `label` names the op. */
export type SessionEvent =
  | {
      readonly type: 'waiting';
      readonly why: string;
      /** The runners are only busy, so the wait ends by itself. */
      readonly isBusy?: true;
    }
  | {
      readonly type: 'opened';
      readonly jobId: string;
      readonly runnerId: string | undefined;
      readonly runnerName?: string | undefined;
    }
  | { readonly type: 'warning'; readonly why: string }
  | { readonly type: 'lost'; readonly why: string }
  | { readonly type: 'started'; readonly op: string; readonly label: string }
  | {
      readonly type: 'progress';
      readonly label: string;
      /** The op's current phase on the runner, or this client's `upload` before the op or `download` after it. */
      readonly stage: string;
      /** 0 to 100, if the runner can tell. */
      readonly percent: number | undefined;
      readonly detail: string | undefined;
    }
  | { readonly type: 'retried'; readonly label: string; readonly reason: string }
  | {
      readonly type: 'ended';
      readonly op: string;
      readonly label: string;
      readonly result: Json | undefined;
      /** Why there is no result. */
      readonly problem: string | undefined;
    };

/** What every session needs. */
export interface SessionContext {
  readonly api: GatewayApi;
  /**
   * The gateway job to order. If `mayMove` is true, it may be ordered at either target: the pool or the organisation's
   * own runners.
   */
  readonly order: JobOrder;
  readonly mayMove: boolean;
  readonly purpose: string;
  /** Set if the work is a job of an offered task. */
  readonly task?: TaskJob | undefined;
  readonly startWithinMs: number | undefined;
  readonly stalledAfterMs: number;
  readonly openJobs: OpenJobs;
  readonly keepalive: Keepalive;
  readonly lookahead: Lookahead;
  /**
   * Emits a process warning. The engine client drops repeats for ten minutes, so that a batch does not flood stderr.
   */
  readonly warn: (text: string) => void;
  readonly signal: AbortSignal | undefined;
  readonly onEvent: ((event: SessionEvent) => void) | undefined;
}
