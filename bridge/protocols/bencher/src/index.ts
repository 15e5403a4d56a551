/** The Bencher runner channel: one JSON object per WebSocket text frame, tagged by `event`. Strict out, tolerant in. */
export {
  type Iteration,
  type JobErrorCode,
  messageBytes,
  type RunnerMessage,
  type Terminal,
  writeRunnerMessage,
} from './runner-messages.js';
export { type ClaimedJob, readServerMessage, type ServerMessage } from './server-messages.js';
export { readServerVersion, type ServerVersion, VERSION_PATH } from './server-version.js';
