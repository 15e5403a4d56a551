/**
 * Exports the pure state machine of `reelbolt.runner.v1`, which turns an input, the time and a random number into rows
 * and effects.
 */
export * from './capabilities.js';
export { verdictOf } from './close-codes.js';
export { LEASE_MS } from './leases.js';
export { readAssignment, readRow, writeAssignment } from './records.js';
export type { RelaySettings } from './relay/relay-state.js';
export * from './state.js';
export { statusOf } from './status.js';
export { step } from './step.js';
