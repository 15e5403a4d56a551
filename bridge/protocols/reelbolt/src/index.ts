/**
 * @reelhost/reelbolt-protocol: the remote wire language `reelbolt.runner.v1`, for both of its ends. Strict in what it
 * writes, tolerant in what it reads. It holds no state and no clock.
 */

export { PAYLOADS } from './envelope.js';
export { printable } from './fields.js';
export type { Assign, Cancel, GatewayHeartbeat, Welcome } from './gateway-messages.js';
export * from './hello-signature.js';
export { type GatewayMessage, type Inbound, type Malformed, type RunnerMessage, readInbound } from './inbound.js';
export * from './job-type-names.js';
export * from './limits.js';
export {
  CLOSE_CODES,
  type CloseCode,
  CONNECT_PATH,
  CONTAINER_JOB_TYPE,
  CONTAINER_MODES,
  type Direction,
  JOB_TYPES,
  type JobType,
  type MessageType,
  PROTOCOL_VERSION,
  type RejectReason,
  SCOPES,
  SUBPROTOCOL,
} from './names.js';
export {
  type DraftOf,
  type GatewayDraft,
  type RunnerDraft,
  type Written,
  writeOutbound,
} from './outbound.js';
export { isJsonObject, type JsonObject, memberText, RawJson } from './raw-json.js';
export type { Auth, Capabilities, Fence, Hello, OpError } from './runner-messages.js';
export * from './versions.js';
