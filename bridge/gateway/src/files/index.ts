/** Exports the stores for the files that an engine exchanges with its runners: the built-in store and buckets. */
export { type BucketOptions, bucketOptions, openBucket } from './bucket.js';
export type { FileStore, StoredFile, UrlOrder, Usage } from './file-store.js';
export type { FilesAnswer, FilesCall } from './files-api.js';
export { type LocalFiles, type LocalFilesOptions, openLocalFiles } from './local-files.js';
