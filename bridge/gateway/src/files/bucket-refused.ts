import { FileError } from './file-store.js';

/**
 * Defines the error for a request that the bucket would refuse again. Its code is `store_failed`, which programs that
 * call `openBucket` expect, so an engine client recognizes it by `isLasting`. Only the gateway's API reports it as
 * `store_refused`, because clients wait and retry after a 502.
 */
export class BucketRefused extends FileError {
  readonly isLasting = true;

  constructor(message: string) {
    super('store_failed', message);
  }
}
