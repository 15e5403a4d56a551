import { FileError } from './file-store.js';

/**
 * The bucket refuses a request, and would refuse it again. Programs that call `openBucket` catch it as `store_failed`, so
 * an engine client knows it by `isLasting`. Only the gateway's API calls it `store_refused`, because clients wait after a 502.
 */
export class BucketRefused extends FileError {
  readonly isLasting = true;

  constructor(message: string) {
    super('store_failed', message);
  }
}
