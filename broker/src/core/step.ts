/**
 * The entry point of the broker's core. Nothing outside this folder changes its state.
 *
 *   take(input) … → endTurn() → the driver commits the records → committed() → it carries out the effects in order
 *
 * This cycle is one commit batch. If its records cannot be committed, the batch stays open and takes further inputs,
 * and the next `endTurn` returns all its records and effects.
 */

import type { ErrorCode, Request } from '@reelhost/protocol';
import { dispatch } from './dispatch/dispatch.js';
import { sessionUnpinned } from './dispatch/pinned-sources.js';
import { ownerDisconnected, restoreOwners } from './dispatch/step-owners.js';
import { type Effect, noRecords, type Records } from './effects.js';
import { followCards, gpusRead } from './gpus/readings.js';
import { clientLeft } from './handlers/client-holds.js';
import { jobEnded } from './jobs/end-watch.js';
import { bytesTaken } from './jobs/pacing.js';
import { recordTaskName } from './jobs/task-names.js';
import type { Execution } from './model/execution.js';
import type { GpuReading } from './model/gpus.js';
import type { ConnectionId, Peer } from './model/peer.js';
import type { Schedule } from './model/schedule.js';
import { CLOCK_STEP_MS, type Moment } from './model/timers.js';
import { executorSeen, executorSilent, peerClosed } from './peers/absent-executors.js';
import { peerConnected } from './peers/hello.js';
import { executorUnreadable } from './peers/reports.js';
import { restore, type StoredState } from './recovery.js';
import { requestReceived, requestUnusable, type UnusableRequest } from './requests.js';
import { clockSetBack } from './schedules/schedules.js';
import { continueClosing, directoryRemoved } from './sessions/sessions.js';
import { awaitNewTasks } from './sharing/awaited-tasks.js';
import { readGate, renewTerms } from './sharing/policy.js';
import { spaceMeasured } from './sharing/registry.js';
import { restoreResidents } from './sharing/residents.js';
import { registerUnstarted } from './sharing/standby.js';
import { Core, type Degraded, disconnect } from './state.js';

/** An event that ../driver.ts reports to the core. Inputs of a connection that has ended are ignored. */
export type Input =
  | {
      readonly kind: 'connected';
      readonly from: ConnectionId;
      readonly socket?: string | undefined;
      readonly isForeign: boolean;
      readonly uid?: number | undefined;
    }
  | { readonly kind: 'closed'; readonly from: ConnectionId }
  /** An executor has not answered a `ping` in time; it was last seen `silentMs` ago. */
  | { readonly kind: 'silent'; readonly from: ConnectionId; readonly silentMs: number }
  | { readonly kind: 'heard'; readonly from: ConnectionId }
  | { readonly kind: 'taken'; readonly from: ConnectionId; readonly bytes: number }
  /**
   * A valid request. `bodyBytes` is the UTF-8 size of an enqueue's `args` or a report's `result` or `error`, and 0 for
   * other requests. A size below 2,048 may be inexact.
   */
  | { readonly kind: 'request'; readonly from: ConnectionId; readonly request: Request; readonly bodyBytes: number }
  | ({ readonly kind: 'unusable'; readonly from: ConnectionId } & UnusableRequest)
  /** The connection broke the protocol and must end. */
  | { readonly kind: 'fault'; readonly from: ConnectionId; readonly code: ErrorCode; readonly message: string }
  | {
      readonly kind: 'sessionUnpinned';
      readonly sessionId: string;
      readonly jobId: string;
      readonly errorCode: string | null;
    }
  | { readonly kind: 'directoryRemoved'; readonly sessionId: string }
  /** A full disk or a journal problem makes the broker refuse new work. `degraded: null` ends that state. */
  | { readonly kind: 'degraded'; readonly degraded: Degraded | null }
  | { readonly kind: 'spaceMeasured'; readonly freeBytes: number }
  | { readonly kind: 'gpusRead'; readonly reading: GpuReading }
  | { readonly kind: 'gateChanged' }
  /** The broker stops: it takes no new work and starts nothing. */
  | { readonly kind: 'drain' }
  /** Time has passed, so the core runs its timers that are due. */
  | { readonly kind: 'time' };

/** The fields of a connection that code outside the core may read. */
export type PeerView = Pick<
  Readonly<Peer>,
  | 'mode'
  | 'pid'
  | 'extension'
  | 'silentSince'
  | 'inFlight'
  | 'rules'
  | 'silenceMs'
  | 'owedOutcomes'
  | 'withheldOrderBytes'
  | 'owedPongs'
>;

/** The state that code outside the core may read. `records` and `effects` are those of the current commit batch. */
export interface View {
  readonly peers: ReadonlyMap<ConnectionId, PeerView>;
  readonly isPaused: boolean;
  readonly pauses: Core['pauses'];
  /** The unfinished jobs. */
  readonly jobs: { has(id: string): boolean };
  /** The finished jobs whose outcome still has to be sent to some connection. */
  readonly owedOutcomes: ReadonlyMap<string, unknown>;
  readonly schedules: ReadonlyMap<string, Pick<Readonly<Schedule>, 'cancelledAt' | 'definition'>>;
  readonly executions: ReadonlyMap<
    string,
    Pick<Readonly<Execution>, 'phase' | 'terms'> & { readonly job: { readonly id: string } }
  >;
  readonly records: { readonly jobs: { readonly size: number } };
  readonly effects: readonly Effect[];
  /** The total length of the replies in the current commit batch, in characters. */
  readonly repliedChars: number;
}

/** The state machine that makes all of the broker's decisions. It has no clock, disk or socket of its own. */
export class Engine {
  readonly #core: Core;
  readonly view: View;

  constructor(...parts: ConstructorParameters<typeof Core>) {
    this.#core = new Core(...parts);
    this.view = this.#core;
  }

  /** Restores the state from the journal. Call it once, before the first input. */
  restore(stored: StoredState, isBorrowed = false, now: Moment = this.#core.now): void {
    this.#core.startAt(now);
    this.#core.isBorrowed = isBorrowed;
    registerUnstarted(this.#core);
    awaitNewTasks(this.#core);
    // A temporary broker has no policy, so it would wrongly conclude that every resident executor has exited.
    if (!isBorrowed) restoreResidents(this.#core);
    restore(this.#core, stored);
    if (!isBorrowed) restoreOwners(this.#core);
  }

  take(input: Input, now: Moment): void {
    const core = this.#core;
    const backMs = Math.round(core.now.wall - core.now.mono - (now.wall - now.mono));
    core.now = now;
    if (backMs > CLOCK_STEP_MS) clockSetBack(core);
    switch (input.kind) {
      case 'connected':
        return peerConnected(core, input.from, input.socket ?? null, input.isForeign, input.uid);
      case 'gateChanged':
        return readGate(core);
      case 'sessionUnpinned':
        return sessionUnpinned(core, input.sessionId, input.jobId, input.errorCode);
      case 'directoryRemoved':
        return directoryRemoved(core, input.sessionId);
      case 'spaceMeasured':
        return spaceMeasured(core, input.freeBytes);
      case 'gpusRead':
        return gpusRead(core, input.reading);
      case 'degraded':
        core.degraded = input.degraded;
        core.dispatchWanted = true;
        return;
      case 'drain':
        core.draining = true;
        for (const execution of core.executions.values()) renewTerms(core, execution);
        return;
      case 'time':
        return core.timers.run(now);
    }
    const peer = core.peers.get(input.from);
    if (peer === undefined) return;
    switch (input.kind) {
      case 'request':
        return requestReceived(core, peer, input.request, input.bodyBytes);
      case 'unusable':
        return requestUnusable(core, peer, input);
      case 'silent':
        return executorSilent(core, peer, input.silentMs);
      case 'heard':
        return executorSeen(core, peer);
      case 'taken':
        return bytesTaken(core, peer, input.bytes);
      case 'closed':
        clientLeft(core, peer);
        ownerDisconnected(core, peer);
        return peerClosed(core, peer);
      case 'fault':
        executorUnreadable(core, peer, input.message);
        return disconnect(core, peer, input.code, input.message);
    }
  }

  /** Ends the commit batch: dispatches jobs, and returns all records and effects since the last commit. */
  endTurn(): { readonly records: Records; readonly effects: readonly Effect[] } {
    const core = this.#core;
    dispatch(core);
    followCards(core);
    continueClosing(core);
    for (const job of core.records.jobs) recordTaskName(core, job);
    core.repliedChars = 0;
    return { records: core.records, effects: core.effects };
  }

  /** Begins a new commit batch. Call it once the records that `endTurn` has returned are in the journal. */
  committed(): void {
    const core = this.#core;
    for (const job of core.records.jobs) {
      job.stored = true;
      if (job.completedAt !== null) jobEnded(core, job);
      if (job.resident || job.args === null || job.argsBytes <= KEPT_ARGS_BYTES) continue;
      // Do not drop a finished job's arguments. The cache of recent jobs has already added them to its total size.
      if (!core.jobs.has(job.id)) continue;
      core.residentArgsBytes -= job.argsBytes;
      job.args = null;
    }
    core.records = noRecords();
    core.effects = [];
    core.recent.trim();
  }

  /** Returns the ms from `now` until the core needs a `time` input to run its timers, or null if none is set. */
  wakeIn(now: Moment): number | null {
    return this.#core.timers.wakeIn(now);
  }
}

/** A job's arguments up to this size stay in memory after the commit, even beyond `resident_args_bytes`. */
const KEPT_ARGS_BYTES = 2048;
