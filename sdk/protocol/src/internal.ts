/** Shared with reelhost's own packages only. The compatibility promise excludes this entry. */
export * from './inspection-replies.js';
export { isZoneName } from './schedule-reader.js';
