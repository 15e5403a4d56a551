/** Exports the stores for the files that an engine exchanges with its runners: the built-in store and buckets. */
export { type BucketOptions, bucketOptions, openBucket } from './bucket.js';
export { FileError, type FileStore, type StoredFile, type UrlOrder, type Usage } from './file-store.js';
export { answerFilesCall, type FilesAnswer, type FilesCall } from './files-api.js';
export { type LocalFiles, type LocalFilesOptions, openLocalFiles } from './local-files.js';
