/** What the machine knows of its connection. Times are those of state.ts. */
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
  /** That of the last large answer before it. */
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
  readonly keepsTurn: boolean;
};

export type Declared = { readonly capabilities: typeof NO_CAPABILITIES; readonly models: Relay['list'] };

/** A connection that is to replace the open one. See handover.ts. */
export type Successor = {
  readonly generation: number;
  /** It is not worth the risk of losing a relayed request, and is dropped if one comes. */
  readonly isOptional: boolean;
  giveUpAt: number;
  /** Set while it is open and its `hello` waits for a gap between relayed requests. */
  upgrade?: { readonly at: number; readonly skewMs: number | null; readonly auth: Auth };
  /** Set from its `hello` on: what that has declared. */
  declared?: Declared;
  /** The mark of the ping that follows the last relayed answer. */
  pingMark?: number;
  pongMark?: number | undefined;
};

/** A connection after `welcome`. */
export class OpenLink {
  readonly phase = 'open';
  lastSeenAt: number;
  nextHeartbeatAt: number;
  asks: readonly PendingHeartbeat[] = [];
  /** Number of messages sent on this connection. */
  seq = 0;
  /** The free slots that the gateway knows of. Null before the first `ready`. */
  announced: number | null = null;
  /** Number of the message that declared them. */
  announcedSeq = 0;
  /** The blocked tasks in the latest `ready`, joined by commas. */
  announcedBlocked: string | undefined;
  /** A gateway keeps a rejected job from this connection for 15 s, so the absent task's return needs a new one. */
  hasRejectedTask = false;
  hasAcceptedSinceHeartbeat = false;
  drainSent = false;
  /** Identifies the cause in the latest `drain`, so that our own gateway learns of a new one. */
  drainCause = '';
  /** The gateway sent `pause`: its operator has paused this runner. */
  isPausedByOperator = false;
  /** The gateway sent `drain`: no new work on this connection. */
  gatewayDrains = false;
  /** The gateway's deadline for its drain. Held jobs then move to another connection. Infinity: it named none. */
  leaveBy = Number.POSITIVE_INFINITY;
  /** A heartbeat was answered that left at least one period after the opening. The back-off then begins again. */
  proven = false;
  /** The socket is full. No progress is sent until it drains. */
  hasBackpressure = false;
  readonly relayWindow = new SendWindow();
  readonly answers = new SendQueue<Answer>();
  /** The jobs whose latest request was large and came unpaced. */
  readonly unpacedJobs = new WeakSet<Assignment>();
  /** Assignments with an epoch above 1 that no heartbeat has confirmed. A cancel may still answer an earlier epoch. */
  readonly reassigned = new WeakSet<Assignment>();
  /** Since when a large message of the gateway has been arriving. */
  receivingSince: number | null = null;
  /** See gateway-kind.ts. */
  gatewayKind: 'own' | 'maybeOwn' | 'other' = 'other';
  /** The replica that this connection has reached. */
  gatewayInstance = '';
  /** Until then the gateway may still repeat the ops of resumed jobs. */
  resendsUntil = 0;
  successor: Successor | null = null;
  /** Successors whose `hello` got no `welcome`. The gateway may still close this connection for one, with 4409. */
  unansweredHellos = 0;
  /** The last successor reached another replica, so `renewAfter` holds only while a job needs this one. */
  hasMissedReplica = false;
  failedHandovers = 0;
  renewAfter = 0;
  /** Since when a due renewal has waited for relayed requests. */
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
  /** No more dials: two computers share one identity. */
  | { readonly phase: 'halted' };
