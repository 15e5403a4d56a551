/** Exports the name of the task of `reelhost run`. */
export { LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
