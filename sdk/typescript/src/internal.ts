/** Shared with reelhost's own executors only. The compatibility promise excludes this entry. */
export { endedByStopSignal, interruptIfStopping } from './interruption.js';
