/**
 * The place for a remote protocol. An upstream is one folder in ../upstreams: a machine that turns inputs into rows to
 * commit and orders to carry out. It owns no socket, no timer and no file.
 */
import type { BridgeJob, BridgeView } from '@reelhost/daemon/host-files';
import type { LinkEffect, LinkEvent } from './link.js';
import type { ModelEffect, ModelEvent } from './model-server.js';
import type { WorkEffect, WorkEvent } from './work.js';

/** Why the host is paused. Times are those of the core's clock, or null if unknown. */
export type PauseDetails = {
  /** `owner`, or a `[guest]` rule. */
  readonly code: string;
  readonly note: string | null;
  readonly since: number | null;
  readonly until: number | null;
};

/** Everything that can happen to an upstream, in the past tense. */
export type UpstreamInput =
  | LinkEvent
  | WorkEvent
  | ModelEvent
  /** Comes several times a second. */
  | { readonly kind: 'timePassed' }
  /** `holdsRunning`: running work must stop too. `isPausedNow`: the owner asked for that, with `pause --now`. */
  | {
      readonly kind: 'pauseChanged';
      readonly paused: boolean;
      readonly isPausedNow?: boolean;
      readonly details?: PauseDetails | undefined;
      readonly holdsRunning?: boolean;
      /** Until then `reelhost leave` waits for the jobs. */
      readonly leavesBy?: number | undefined;
    }
  | { readonly kind: 'ownerCancelled'; readonly jobId: string; readonly epoch: number }
  /** A signal asked the process to end. The second one means: at once. */
  | { readonly kind: 'stopRequested'; readonly reason: string };

/** Fields of a log line; never a payload, a token or a URL. */
export type LogFields = Readonly<Record<string, string | number | boolean | null>>;

export type LogEffect = {
  readonly kind: 'log';
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly event: string;
  readonly fields: LogFields;
};

/** What the driver has to do, in this order, once the rows are durable. */
export type UpstreamEffect =
  | LinkEffect
  | WorkEffect
  | ModelEffect
  | LogEffect
  | { readonly kind: 'exit'; readonly code: number };

/** Two processes of one boot agree about the time to within this. */
export const RESTART_MARGIN_MS = 1_000;

/** As `validUntil`: the row outlives a reboot, and the orders of its step wait until it is on the disk. */
export const FOREVER = Number.MAX_SAFE_INTEGER;

/** A row of the journal. It means nothing after `validUntil` or a reboot. `text` null: the row is removed. */
export type JournalRow = { readonly id: string; readonly validUntil: number; readonly text: string | null };

export type UpstreamStep = { readonly rows: readonly JournalRow[]; readonly effects: readonly UpstreamEffect[] };

/** `pauseLimits`: its `finishBy` and `continuesAt` on the core's clock. */
export type JobView = BridgeJob & {
  readonly pauseLimits?: { readonly finishBy: number; readonly continuesAt?: number } | undefined;
};

export type StatusView = Omit<BridgeView, 'jobs'> & {
  readonly jobs: readonly JobView[];
  readonly reason: string | null;
  /** When the gateway is dialled next. Null unless the bridge waits for that. */
  readonly dialAt: number | null;
};

/** A remote protocol with its state. Times are milliseconds of a clock that never goes back. */
export type Upstream = {
  /** `random` is in [0, 1). */
  readonly step: (input: UpstreamInput, now: number, random: number) => UpstreamStep;
  readonly status: (now: number) => StatusView;
  /** Whether a job that is held now owns this session. The broker link closes all others. */
  readonly ownsSession: (localId: string) => boolean;
};
