/** Exports the public API of @reelhost/protocol. The list is maintained by hand. */
export type {
  BrokerMessage,
  CancelExecution,
  ErrorMessage,
  Execute,
  HelloOk,
  JobError,
  JobErrorView,
  JobSettled,
  JobState,
  JobView,
  RuntimeTaskView,
  RuntimeView,
  ScheduleView,
  SessionState,
  SessionView,
  SpaceView,
  WireError,
} from './broker-messages.js';
export { JOB_STATES, SESSION_STATES } from './broker-messages.js';
export { type Push, readPush, readWireError } from './broker-reader.js';
export type { OptionsResult } from './enqueue-options.js';
export { Envelope, type EnvelopeResult, readEnvelope, readEnvelopeText } from './envelope.js';
export {
  BROKER_FAILURES,
  type BrokerFailure,
  ERROR_CODES,
  type ErrorCode,
  type ErrorRow,
  type Fault,
} from './error-codes.js';
export { encodeFrame, encodeFrames, FrameReader } from './frame-codec.js';
export {
  type ExecutorPolicy,
  type HostPolicy,
  RESOURCE_NAME,
  type ResourceCounts,
  readPolicy,
  readUses,
  type TaskPolicy,
  usesFault,
} from './host-policy.js';
export type { DemandView, ResourcesView, WaitingView } from './inspection-replies.js';
export { isJobId, occurrenceJobId, partsQueue, submissionJobId, wholeOfQueue } from './job-ids.js';
export { sameJson } from './json/equality.js';
export { type Encodable, type JsonObject, type JsonValue, quote, RawJson, raw, stringify } from './json/raw.js';
export { checkJson, type ExcessReason } from './json/scanner.js';
export { isWithin } from './json/text.js';
export {
  DEFAULT_CLOSE_GRACE_MS,
  JSON_LIMITS,
  JSON_LIMITS_EXTENSION,
  type JsonLimits,
  MAX_ARGS_BYTES,
  MAX_ARGS_BYTES_EXTENSION,
  MAX_ATTRIBUTES_BYTES,
  MAX_CANCEL_WAIT_MS,
  MAX_CLOSE_GRACE_MS,
  MAX_CONCURRENCY,
  MAX_CONNECTIONS,
  MAX_CRON_BYTES,
  MAX_CURSOR_BYTES,
  MAX_CWD_BYTES,
  MAX_DEPENDENCIES,
  MAX_ERROR_BYTES,
  MAX_ERROR_BYTES_EXTENSION,
  MAX_ERROR_DETAILS_BYTES,
  MAX_ERROR_TYPE_BYTES,
  MAX_FRAME_BYTES,
  MAX_FRAME_BYTES_EXTENSION,
  MAX_ID_BYTES,
  MAX_INSPECT_LIMIT,
  MAX_JOB_TIMEOUT_MS,
  MAX_JOB_TIMEOUT_MS_EXTENSION,
  MAX_KEY_BYTES,
  MAX_LABELS_BYTES,
  MAX_LEFTOVER_PERIODS,
  MAX_NAMED_UNITS,
  MAX_OUTSTANDING_REQUESTS,
  MAX_PRIORITY,
  MAX_PROGRESS_BYTES,
  MAX_RESOURCE_COUNT,
  MAX_RESULT_BYTES,
  MAX_RESULT_BYTES_EXTENSION,
  MAX_RESUME_ENTRIES,
  MAX_RETRIES,
  MAX_SECRETS,
  MAX_SECRETS_BYTES,
  MAX_SILENCE_MS,
  MAX_SOCKET_PATH_BYTES,
  MAX_SOFTWARE_BYTES,
  MAX_TASK_OPS,
  MAX_TASKS_PER_MESSAGE,
  MAX_TYPE_BYTES,
  MAX_USED_RESOURCES,
  MAX_WATCHED_JOBS,
  REQUEST_LIMITS,
  REQUEST_LIMITS_EXTENSION,
  type RequestLimits,
  SECRET_PREFIX,
  VALUE_LIMITS_EXTENSION,
} from './limits.js';
export { encode, encodeError, type MessageFields } from './message-writer.js';
export { isForeign, type Owned, ownershipFault, ownUser } from './ownership.js';
export type { FaultCause, MalformedReason, ProtocolFault } from './protocol-faults.js';
export { redactLine } from './redaction.js';
export {
  type ConnectionMode,
  type Enqueue,
  type EnqueueOptions,
  EXTENSION,
  type Failed,
  type FailureReport,
  type Hello,
  type Inspect,
  type Inspectable,
  type ProgressReport,
  type RegisterTasks,
  type Request,
  type RequestType,
  type ResumeEntry,
  type Schedule,
  SESSION_ID,
  type Started,
  type Succeeded,
  type TaskDeclaration,
} from './request-messages.js';
export { parseRequest, type RequestContext } from './request-reader.js';
export { type Refusal, type RequestResult, reportIds } from './request-result.js';
export {
  jobTypeOfTask,
  readSessionOrder,
  type SessionOrder,
  type SessionOrderParts,
  sessionTaskKey,
  writeSessionOrder,
} from './session-order.js';
export {
  InvalidSocketPath,
  resolveSocket,
  resolveSocketPath,
  type SocketPathHost,
  type SocketPlace,
  socketFault,
  socketFolderFault,
} from './socket-place.js';
