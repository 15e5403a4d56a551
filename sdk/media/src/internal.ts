/** Exports the code that only reelhost's own packages share. It may change in any release. */
export { bytesOf, fitStem, MAX_FILE_NAME_BYTES } from './file-name.js';
export { parameterKey } from './parameter-key.js';
export { checkExtension } from './plan/container.js';
export { startsAt } from './range-answer.js';
export { isStoreAway, MAX_RETRY_AFTER_MS, parseRetryAfter } from './store-answer.js';
export { formatTime } from './time-text.js';
