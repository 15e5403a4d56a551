/** Pure functions about media files and ffmpeg. Nothing here starts a process or reads a file. */
export type { Notice } from './notice.js';
