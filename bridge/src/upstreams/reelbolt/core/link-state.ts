/** Declares the state of the connection to the gateway. state.ts describes the clock of its times. */
import type { Auth } from '@reelhost/reelbolt-protocol';
import { SendQueue } from '@reelhost/reelbolt-protocol/internal';
import type { Assignment } from './assignment.js';
import type { NO_CAPABILITIES } from './capabilities.js';
import type { Relay } from './relay/relay-state.js';
import { SendWindow } from './relay/send-window.js';

/** A heartbeat without an answer. */
export type PendingHeartbeat = {
  readonly at: number;
  readonly seq: number;
  /**
   * The send queue's number for the last large `op.response` that was sent before this heartbeat. The heartbeat's reply
   * proves that the gateway has read that response.
   */
  readonly mark: number;
  readonly epochs: ReadonlyMap<string, number>;
};

/** An `op.response` that is ready to be sent. */
export type Answer = {
  readonly job: Assignment;
  readonly opId: string;
  readonly messageId: string;
  readonly text: string;
  readonly bytes: number;
  /** If true, this answer waits behind all queued answers, even if it is small. See `noteRequest` in pacing.ts. */
  readonly keepsTurn: boolean;
};

export type Declared = { readonly capabilities: typeof NO_CAPABILITIES; readonly models: Relay['list'] };

/** A connection that is to replace the open one. See handover.ts. */
export type Successor = {
  readonly generation: number;
  /**
   * True if the only purpose of this connection is to declare a changed list of models. That is not urgent, so the
   * connection is dropped if a model request is in progress before its `hello`.
   */
  readonly isOptional: boolean;
  giveUpAt: number;
  /** Set once the WebSocket is open. Its `hello` then waits for a gap between relayed requests. */
  upgrade?: { readonly at: number; readonly skewMs: number | null; readonly auth: Auth };
  /** The capabilities and models in this connection's `hello`, once that has been sent. */
  declared?: Declared;
  /**
   * Identifies the ping that was sent on the old connection after the last relayed response. Once `pongMark` equals it,
   * the gateway has read that response.
   */
  pingMark?: number;
  pongMark?: number | undefined;
};

/** A connection after `welcome`. */
export class OpenLink {
  readonly phase = 'open';
  lastSeenAt: number;
  nextHeartbeatAt: number;
  /** The unanswered heartbeats, oldest first. */
  asks: readonly PendingHeartbeat[] = [];
  /** Number of messages sent on this connection. */
  seq = 0;
  /** The number of free slots that the gateway knows of. Null makes the bridge declare the number again. */
  announced: number | null = null;
  /** The sequence number of the message that last declared the free slots. */
  announcedSeq = 0;
  /** The `blockedOps` (offered tasks that cannot start now) of the latest `ready`, joined by commas. */
  announcedBlocked: string | undefined;
  /**
   * The bridge has rejected a job because its task had no executor. The gateway does not offer that job on this
   * connection for 15 s, so the bridge reconnects once the task has an executor again.
   */
  hasRejectedTask = false;
  hasAcceptedSinceHeartbeat = false;
  drainSent = false;
  /** Identifies the cause in the latest `drain`. When the cause changes, reelhost's gateway gets another `drain`. */
  drainCause = '';
  /** The gateway sent `pause`: its operator has paused this runner. */
  isPausedByOperator = false;
  /** The gateway sent `drain`: no new work on this connection. */
  gatewayDrains = false;
  /**
   * The deadline of the gateway's drain, or Infinity if it named none. At that time, the jobs move to another
   * connection.
   */
  leaveBy = Number.POSITIVE_INFINITY;
  /**
   * The connection is stable, which resets the back-off: the gateway has answered a heartbeat that was sent at least
   * one interval after `welcome`.
   */
  proven = false;
  /** The socket is full. No progress is sent until it drains. */
  hasBackpressure = false;
  readonly relayWindow = new SendWindow();
  readonly answers = new SendQueue<Answer>();
  /**
   * The jobs whose most recent `op.request` was large and came from a gateway other than reelhost's. Their answers do
   * not overtake queued answers. See `noteRequest` in pacing.ts.
   */
  readonly unpacedJobs = new WeakSet<Assignment>();
  /**
   * The jobs that were assigned more than once, until a heartbeat's reply confirms their new lease. A `cancel` for such
   * a job may refer to its earlier assignment.
   */
  readonly reassigned = new WeakSet<Assignment>();
  /** Since when a large message of the gateway has been arriving. */
  receivingSince: number | null = null;
  /** Whether the gateway is reelhost's own, judging by its `welcome`. See gateway-kind.ts. */
  gatewayKind: 'own' | 'other' = 'other';
  /** The replica of the gateway that this connection has reached. */
  gatewayInstance = '';
  /** The time until which the gateway may still resend the ops of resumed jobs. */
  resendsUntil = 0;
  successor: Successor | null = null;
  /**
   * The number of replacement connections whose `hello` got no `welcome`. Any of them may still make the gateway close
   * this connection with 4409 (superseded).
   */
  unansweredHellos = 0;
  /**
   * True if the last attempt to replace this connection reached the wrong replica of the gateway. As soon as no job
   * needs the current replica, the bridge then tries again without waiting for `renewAfter`.
   */
  hasMissedReplica = false;
  failedHandovers = 0;
  renewAfter = 0;
  /** When a planned reconnect began to wait for a gap between relayed requests. */
  renewalWaitsSince: number | null = null;

  /**
   * - `maxPayloadBytes`: `welcome.maxInlineBytes`, at most 4 MiB
   * - `updateRequired`: `welcome.minAgentVersion` if this bridge is older, else null
   */
  constructor(
    readonly openedAt: number,
    readonly heartbeatMs: number,
    readonly deadAfterMs: number,
    readonly maxPayloadBytes: number,
    readonly runnerId: string,
    readonly updateRequired: string | null,
  ) {
    this.lastSeenAt = openedAt;
    this.nextHeartbeatAt = openedAt + heartbeatMs;
  }
}

export type Link =
  | { readonly phase: 'down'; readonly redialAt: number }
  | { readonly phase: 'dialling' | 'greeting'; readonly giveUpAt: number }
  | OpenLink
  | { readonly phase: 'closing'; readonly giveUpAt: number; readonly redialAt: number }
  /** The bridge has stopped dialling, because two hosts authenticate as the same runner. */
  | { readonly phase: 'halted' };
