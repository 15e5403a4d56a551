/** @deprecated Use `@reelhost/reelbolt-protocol`. Everything here is derived from it. */
export * from '@reelhost/reelbolt-protocol';
export { MAX_INLINE_READ_BYTES, OP_ERROR_CODES, OP_SHAPES, type OpShape } from '@reelhost/reelbolt-protocol/op-shapes';
export {
  type Inbound,
  type Malformed,
  type MalformedReason,
  type MessageOf,
  type Remains,
  readInbound,
} from './inbound.js';
export * from './names.js';
export * from './payloads.js';
export * from './text.js';
