/**
 * Exports the core's entry point, its inputs and outputs, and the classes of stored objects. Other folders import no
 * other file of the core.
 */
export { type Effect, hasNoRecords, noRecords, type Records } from './effects.js';
export { withheldBytes } from './jobs/pacing.js';
export { putSecrets } from './jobs/secret-placeholders.js';
export type { GpuReading, SeenProgram } from './model/gpus.js';
export { Hold } from './model/hold.js';
export type { HostProcess } from './model/identity.js';
export {
  type ExecutionTerms,
  executorLabelOf,
  hasFailed,
  Job,
  type JobDefinition,
  type JobError,
  type JsonText,
  NO_DEPENDENCIES,
  NO_TERMS,
  type StoredExecution,
} from './model/job.js';
export { cursorAfter } from './model/job-cursor.js';
export { allowedSilenceMs } from './model/peer.js';
export { Schedule, type ScheduleDefinition } from './model/schedule.js';
export { Session } from './model/session.js';
export type { StepRecord, StepTerms } from './model/step-record.js';
export type { Moment } from './model/timers.js';
export type {
  Archive,
  Ended,
  Entropy,
  JobPage,
  PageRequest,
  Processes,
  SessionPage,
  StoredPayload,
  World,
} from './ports.js';
export type { StoredState } from './recovery.js';
export {
  DEFAULT_SETTINGS,
  LIMIT_KEYS,
  LIMITS,
  type LimitKey,
  type LimitRow,
  limitName,
  readingContexts,
  type Settings,
  settingsOf,
} from './settings.js';
export type { Degraded, Identity } from './state.js';
export { Engine, type Input, type PeerView } from './step.js';
