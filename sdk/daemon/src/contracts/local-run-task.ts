/** The task of `reelhost run`. It is not of the form `reelbolt.<job type>.v1`, so no bridge enqueues it. */
export const LOCAL_RUN_TASK = 'reelhost.run.v1';
