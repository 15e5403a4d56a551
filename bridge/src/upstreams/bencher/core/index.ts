/**
 * Exports the Bencher runner's pure state machine, which turns an input, the time and a random number into rows and
 * effects.
 */
export { REFUSAL, REFUSAL_FIX } from './connection.js';
export { MIN_MESSAGE_BYTES } from './outbox.js';
export { SHORT_POLL_SEC } from './polling.js';
export { restore, type Settings } from './state.js';
export { statusOf } from './status.js';
export { step } from './step.js';
