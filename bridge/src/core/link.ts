/**
 * What the socket to a gateway reports, and what it can be asked to do. It moves messages and knows no meaning of them.
 */

/** The body of a 200 response, or why there is none. */
export type HttpReply =
  | { readonly ok: true; readonly data: Uint8Array }
  | { readonly ok: false; readonly problem: string };

/** Events of one connection. An upstream numbers its connections; events of an older one change nothing. */
export type LinkEvent = {
  readonly generation: number;
} /** The WebSocket is open. `skewMs`: local clock minus the server's, null when the server sent no date. */ & (
  | { readonly kind: 'linkUpgraded'; readonly skewMs: number | null }
  /** `rateLimitedSec`: set when the server asked for fewer connections. Seconds to wait at least. */
  | {
      readonly kind: 'linkFailed';
      readonly message: string;
      readonly rateLimitedSec: number | null;
      readonly isUpgradeStripped?: boolean;
    }
  | { readonly kind: 'linkClosed'; readonly code: number; readonly reason: string }
  /** `hasBackpressure`: much data is waiting to be sent. Send nothing that can be left out. */
  | { readonly kind: 'linkPressed'; readonly hasBackpressure: boolean }
  /** A large message has begun to arrive. The end of that is reported after the message. */
  | { readonly kind: 'linkReceiving'; readonly isReceiving: boolean }
  | { readonly kind: 'textReceived'; readonly data: Uint8Array }
  | { readonly kind: 'binaryReceived' }
  /** `mark`: that of its ping. The peer has then read everything that was sent before that ping. */
  | { readonly kind: 'pongReceived'; readonly mark?: number }
  /** `wallMs`: the local wall clock at this event. */
  | { readonly kind: 'httpAnswered'; readonly reply: HttpReply; readonly wallMs: number }
);

export type LinkEffect = { readonly generation: number } /** Destroys all other connections but `keep`. */ & (
  | { readonly kind: 'dial'; readonly keep?: number }
  | { readonly kind: 'destroyLink' }
  | { readonly kind: 'ping'; readonly mark?: number }
  | { readonly kind: 'send'; readonly text: string }
  /** A plain request to the same server. `path` is relative to the WebSocket's URL. It ends with the connection. */
  | { readonly kind: 'httpGet'; readonly path: string }
  | { readonly kind: 'closeLink'; readonly code: number; readonly reason: string }
);
