/** Shared with reelhost's own packages only. The compatibility promise excludes this entry. */
export { isZoneName } from './schedule-reader.js';
