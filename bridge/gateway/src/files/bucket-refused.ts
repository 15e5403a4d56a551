import { FileError } from './file-store.js';

/**
 * The error for a request that the bucket would refuse again, so that a retry is useless. `isLasting` marks this case.
 * The code stays `store_failed`, which programs that call `openBucket` expect. The gateway's API reports the error as
 * `store_refused` instead, because its clients would retry after the 502 of `store_failed`.
 */
export class BucketRefused extends FileError {
  readonly isLasting = true;

  constructor(message: string) {
    super('store_failed', message);
  }
}
