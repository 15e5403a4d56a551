/** Exports the name of the task of `reelhost run`. */
export { LOCAL_RUN_TASK } from '@reelhost/protocol/internal';

/** `up` sets this variable to 1 for an ffmpeg executor that must serve only that task, and so no gateway. */
export const ONLY_LOCAL_VARIABLE = 'REELHOST_UP_ONLY_LOCAL';
