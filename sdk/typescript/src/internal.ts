/** Exports what only reelhost's own packages may use. The compatibility promise excludes this entry. */

export type { ReplyWaitOptions } from './client-connection.js';
export { RUN_SCHEDULE } from './client-requests.js';
export { allowToSave, endedByStopSignal, interruptIfStopping } from './interruption.js';
export { onKillOrder } from './kill-order.js';
