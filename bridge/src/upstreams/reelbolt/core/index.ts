/**
 * The machine of `reelbolt.runner.v1`, without a clock and without chance: an input, the time and one random number go
 * in; rows and orders come out.
 */
export * from './capabilities.js';
export { verdictOf } from './close-codes.js';
export { LEASE_MS } from './leases.js';
export { readAssignment, readRow, writeAssignment } from './records.js';
export type { RelaySettings } from './relay/relay-state.js';
export * from './state.js';
export { statusOf } from './status.js';
export { step } from './step.js';
