/**
 * Declares the interface of a remote protocol. An upstream is a state machine in a folder of ../upstreams. It turns
 * inputs into rows to commit and effects to carry out, and owns no socket, timer or file.
 */
import type { BridgeJob, BridgeView } from '@reelhost/daemon/host/host-files';
import type { LinkEffect, LinkEvent } from './link.js';
import type { ModelEffect, ModelEvent } from './model-server.js';
import type { WorkEffect, WorkEvent } from './work.js';

/** Why the host is paused. `since` and `until` are times on the bridge's monotonic clock, or null if unknown. */
export type PauseDetails = {
  /** `owner` if the owner has paused the host. Otherwise, the code of the `[guest]` rule that has paused it. */
  readonly code: string;
  readonly note: string | null;
  readonly since: number | null;
  readonly until: number | null;
};

/** An input of an upstream's state machine. Each `kind` names an event in the past tense. */
export type UpstreamInput =
  | LinkEvent
  | WorkEvent
  | ModelEvent
  /** A timer tick. It comes several times a second, or once a second while the bridge is idle. */
  | { readonly kind: 'timePassed' }
  /**
   * The host's pause has begun, ended or changed. If `holdsRunning` is true, the pause also applies to jobs that are
   * already running. `isPausedNow` is true if the owner has used `pause --now`.
   */
  | {
      readonly kind: 'pauseChanged';
      readonly paused: boolean;
      readonly isPausedNow?: boolean;
      readonly details?: PauseDetails | undefined;
      readonly holdsRunning?: boolean;
      /** The time until which `reelhost leave` waits for the jobs. */
      readonly leavesBy?: number | undefined;
    }
  | { readonly kind: 'ownerCancelled'; readonly jobId: string; readonly epoch: number }
  /** A signal has asked the process to exit. A second signal forces the exit. */
  | { readonly kind: 'stopRequested'; readonly reason: string };

/** Fields of a log line; never a payload, a token or a URL. */
export type LogFields = Readonly<Record<string, string | number | boolean | null>>;

export type LogEffect = {
  readonly kind: 'log';
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly event: string;
  readonly fields: LogFields;
};

/** The effects of one input are carried out in order, after its rows have been committed to the bridge's journal. */
export type UpstreamEffect =
  | LinkEffect
  | WorkEffect
  | ModelEffect
  | LogEffect
  | { readonly kind: 'exit'; readonly code: number };

/**
 * The most by which the clocks of two bridge processes can differ within one boot. A restarted bridge shortens the
 * leases from its journal by this much.
 */
export const RESTART_MARGIN_MS = 1_000;

/**
 * The `validUntil` of a journal row that never expires, even at a reboot. If a step writes such a row, its effects wait
 * until the row is on the disk.
 */
export const FOREVER = Number.MAX_SAFE_INTEGER;

/** A row of the journal, which expires at `validUntil` or at a reboot. A null `text` removes the row. */
export type JournalRow = { readonly id: string; readonly validUntil: number; readonly text: string | null };

export type UpstreamStep = { readonly rows: readonly JournalRow[]; readonly effects: readonly UpstreamEffect[] };

/**
 * A job for the status file. `pauseLimits` is set if the host would keep the job during `pause --now`. `finishBy` is
 * the time by which the job must then end. `continuesAt` is set if its suspended op would resume earlier, despite the
 * pause. Both are times on the bridge's monotonic clock.
 */
export type JobView = BridgeJob & {
  readonly pauseLimits?: { readonly finishBy: number; readonly continuesAt?: number } | undefined;
};

export type StatusView = Omit<BridgeView, 'jobs'> & {
  readonly jobs: readonly JobView[];
  readonly reason: string | null;
  /** When the gateway is dialled next, or null if no dial is scheduled. */
  readonly dialAt: number | null;
};

/** A remote protocol with its state. Times are milliseconds of a clock that never goes back. */
export type Upstream = {
  /** `random` is in [0, 1). */
  readonly step: (input: UpstreamInput, now: number, random: number) => UpstreamStep;
  readonly status: (now: number) => StatusView;
  /** Whether a remote job uses this session or is closing it. The bridge closes its other sessions at the broker. */
  readonly ownsSession: (localId: string) => boolean;
};
