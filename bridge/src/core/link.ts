/** Declares the events and effects of the link, which is the WebSocket to a gateway. It never interprets a message. */

/** The body of a 200 response, or why there is none. */
export type HttpReply =
  | { readonly ok: true; readonly data: Uint8Array }
  | { readonly ok: false; readonly problem: string };

/**
 * An event of one connection. `generation` is the connection's number, by which an upstream recognises and ignores the
 * events of older connections.
 *
 * `linkUpgraded` reports an open WebSocket. Its `skewMs` is the local clock minus the server's, or null if the server
 * sent no date.
 */
export type LinkEvent = {
  readonly generation: number;
} & (
  | { readonly kind: 'linkUpgraded'; readonly skewMs: number | null }
  /** `rateLimitedSec` is the minimum wait if the server has asked for fewer connections, else null. */
  | {
      readonly kind: 'linkFailed';
      readonly message: string;
      readonly rateLimitedSec: number | null;
      readonly isUpgradeStripped?: boolean;
    }
  | { readonly kind: 'linkClosed'; readonly code: number; readonly reason: string }
  /** While `hasBackpressure` is true, the send buffer is full, so the upstream should skip optional messages. */
  | { readonly kind: 'linkPressed'; readonly hasBackpressure: boolean }
  /** A large message has begun to arrive. The event with `isReceiving: false` follows the complete message. */
  | { readonly kind: 'linkReceiving'; readonly isReceiving: boolean }
  | { readonly kind: 'textReceived'; readonly data: Uint8Array }
  | { readonly kind: 'binaryReceived' }
  /**
   * `mark` is the sequence number of the answered ping. The peer has read everything that was sent before that ping.
   */
  | { readonly kind: 'pongReceived'; readonly mark?: number }
  /** The reply to an `httpGet`. `wallMs` is the local wall-clock time at which it arrived. */
  | { readonly kind: 'httpAnswered'; readonly reply: HttpReply; readonly wallMs: number }
);

/** An effect on one connection. `dial` also destroys all other connections except `keep`. */
export type LinkEffect = { readonly generation: number } & (
  | { readonly kind: 'dial'; readonly keep?: number }
  | { readonly kind: 'destroyLink' }
  /** `mark` is a sequence number, which the pong echoes. */
  | { readonly kind: 'ping'; readonly mark?: number }
  | { readonly kind: 'send'; readonly text: string }
  /**
   * An HTTP GET to the same server, which is aborted with the connection. `path` is relative to the WebSocket's URL.
   */
  | { readonly kind: 'httpGet'; readonly path: string }
  | { readonly kind: 'closeLink'; readonly code: number; readonly reason: string }
);
