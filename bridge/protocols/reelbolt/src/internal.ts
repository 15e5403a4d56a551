/** Shared with reelhost's own packages only. The compatibility promise excludes this entry. */
export { GATEWAY_SOFTWARE } from './gateway-messages.js';
export { LLM_LIMITS, LLM_ROUTES, type LlmErrorCode, type LlmRequest, type LlmRoute } from './llm-messages.js';
export { memberSpan, utf8Bytes } from './raw-json.js';
export { cannotCross, LARGE_MESSAGE_BYTES, SendQueue, slowLineText } from './send-queue.js';
