/** Exports the public API of @reelhost/sdk. The list is maintained by hand. */
export {
  type HostPolicy,
  type Inspectable,
  JOB_STATES,
  type JsonObject,
  type JsonValue,
  jobTypeOfTask,
  type ProgressReport,
  partsQueue,
  RawJson,
  type ResourcesView,
  raw,
  readSessionOrder,
  redactLine,
  resolveSocketPath,
  type SessionOrder,
  type SocketPathHost,
  sessionTaskKey,
  submissionJobId,
  type WaitingView,
} from '@reelhost/protocol';
export {
  BrokerClient,
  type ClientOptions,
  type HoldReply,
  type HoldRequest,
  type InspectQuery,
  type RetryReply,
  type SessionRequest,
} from './client.js';
export type { JobPage, JobQuery, ListedJob } from './client-jobs.js';
export type { OutputOptions, OutputPart } from './client-output.js';
export type { EnqueueRequest, JobTerms, ScheduleRequest } from './client-requests.js';
export type {
  JobInfo,
  JobOutcome,
  OutcomeError,
  RuntimeInfo,
  ScheduleInfo,
  SessionInfo,
} from './client-views.js';
export type { CommandOptions, CommandResult } from './command.js';
export type { AbortReason } from './core/execution-table.js';
export type { Dependency } from './dependency.js';
export {
  BrokerError,
  type BrokerErrorOptions,
  type LocalErrorCode,
  TaskError,
  type TaskErrorOptions,
} from './errors.js';
export type { EventListener, Executor, ExecutorOptions, ExecutorState, StuckPolicy } from './executor.js';
export type { ConnectionTerms } from './hello-reply.js';
export type { CancelReply, JobHandle } from './job-handle.js';
export { createExecutor } from './local-executor.js';
export type { SessionOp, SessionOps } from './session-task.js';
export type { JobLog, TaskContext } from './task-context.js';
export {
  type TaskDeclaration,
  type TaskDefinition,
  type TaskHandler,
  type TypedTask,
  task,
} from './task-definition.js';
export { Workspace, type WorkspaceEntry } from './workspace.js';
