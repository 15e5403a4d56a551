/** Shared with reelhost's own packages only. The compatibility promise excludes this entry. */
export type { ReplyPatience } from './client-connection.js';
export { endedByStopSignal, interruptIfStopping } from './interruption.js';
