/** The Bencher runner as a pure machine: an input, the time and one random number go in; rows and orders come out. */
export { REFUSAL, REFUSAL_FIX } from './connection.js';
export { MIN_MESSAGE_BYTES } from './outbox.js';
export { SHORT_POLL_SEC } from './polling.js';
export { restore, type Settings } from './state.js';
export { statusOf } from './status.js';
export { step } from './step.js';
