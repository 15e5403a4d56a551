/**
 * The suffix of the folder, beside a job's output, that records where the job's steps have redirected their standard
 * output. It goes with the job, and no size limit removes it, because a retry needs it.
 */
export const REDIRECTS = '.redirects';
