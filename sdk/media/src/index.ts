/** Pure functions about media files and ffmpeg. Nothing here starts a process or reads a file. */

export { failureReason } from './failure-reason.js';
export type { Notice } from './notice.js';
