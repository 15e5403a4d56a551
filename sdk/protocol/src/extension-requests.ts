/** Reads the requests that exist only on a `reelhost.1` connection. */
import { type Envelope, isBoundedText } from './envelope.js';
import { readHoldRequest } from './hold-requests.js';
import { isJobId } from './job-ids.js';
import type { JsonValue } from './json/raw.js';
import {
  DEFAULT_INSPECT_LIMIT,
  MAX_CURSOR_BYTES,
  MAX_EXIT_STDERR_BYTES,
  MAX_ID_BYTES,
  MAX_INSPECT_LIMIT,
  MAX_KEY_BYTES,
  MAX_LABELS_BYTES,
  MAX_PRIORITY,
  MAX_PROGRESS_BYTES,
  MAX_TASKS_PER_MESSAGE,
  MAX_WATCHED_JOBS,
  REQUEST_LIMITS,
  type RequestLimits,
} from './limits.js';
import { reportedFacts } from './progress-facts.js';
import { INSPECTABLE, type Inspect, type ProgressReport, SESSION_ID } from './request-messages.js';
import { accept, type RequestResult, refuse, reportIds } from './request-result.js';
import { readRunSchedule } from './schedule-reader.js';

/** Reads an extension request. The caller must have checked that the envelope's type is one of them. */
export function readExtensionRequest(envelope: Envelope, limits: RequestLimits = REQUEST_LIMITS): RequestResult {
  const request_id = envelope.requestId;
  switch (
    envelope.type as
      | 'open_session'
      | 'close_session'
      | 'watch'
      | 'interrupted'
      | 'progress'
      | 'output'
      | 'watch_registry'
      | 'inspect'
      | 'read_output'
      | 'retry'
      | 'set_priority'
      | 'remove'
      | 'run_schedule'
      | 'watch_ends'
      | 'reload_policy'
      | 'executor_exited'
      | 'hold'
      | 'release'
  ) {
    case 'open_session':
      return readOpenSession(envelope, limits);
    case 'close_session':
      return readCloseSession(envelope, limits);
    case 'watch': {
      const job_ids = envelope.value('job_ids');
      if (!Array.isArray(job_ids) || job_ids.length > MAX_WATCHED_JOBS || !job_ids.every(isJobId)) {
        return refuse('invalid_watch', `job_ids must be an array of at most ${MAX_WATCHED_JOBS} job ids`);
      }
      return accept({ type: 'watch', request_id, job_ids });
    }
    case 'interrupted': {
      const ids = reportIds(envelope);
      return ids === undefined
        ? refuse('invalid_execution', BAD_REPORT_IDS)
        : accept({ type: 'interrupted', request_id, ...ids });
    }
    case 'progress':
      return readProgressRequest(envelope);
    case 'output':
      return readOutput(envelope);
    case 'watch_registry': {
      const task_prefix = envelope.value('task_prefix') ?? '';
      return task_prefix === '' || isBoundedText(task_prefix, limits.maxNameBytes)
        ? accept({ type: 'watch_registry', request_id, task_prefix })
        : refuse('invalid_watch', `task_prefix must have at most ${limits.maxNameBytes} bytes without NUL`);
    }
    case 'inspect':
      return readInspect(envelope);
    case 'read_output': {
      const job_id = envelope.value('job_id');
      const cursor = envelope.value('cursor') ?? '';
      if (!isJobId(job_id)) return refuse('invalid_job_id', BAD_JOB_ID);
      return cursor === '' || isBoundedText(cursor, MAX_CURSOR_BYTES)
        ? accept({ type: 'read_output', request_id, job_id, cursor })
        : refuse('invalid_request', 'cursor must be next_cursor of the page before');
    }
    case 'retry': {
      const job_id = envelope.value('job_id');
      return isJobId(job_id) ? accept({ type: 'retry', request_id, job_id }) : refuse('invalid_job_id', BAD_JOB_ID);
    }
    case 'remove': {
      const job_id = envelope.value('job_id');
      return isJobId(job_id) ? accept({ type: 'remove', request_id, job_id }) : refuse('invalid_job_id', BAD_JOB_ID);
    }
    case 'run_schedule':
      return readRunSchedule(envelope);
    case 'watch_ends': {
      const since = envelope.value('since') ?? undefined;
      const missed_since = envelope.value('missed_since') ?? undefined;
      return isTimeOrAbsent(since) && isTimeOrAbsent(missed_since)
        ? accept({ type: 'watch_ends', request_id, since, missed_since })
        : refuse('invalid_watch', 'since and missed_since must be whole numbers of UTC milliseconds');
    }
    case 'set_priority':
      return readSetPriority(envelope);
    case 'hold':
    case 'release':
      return readHoldRequest(envelope);
    case 'reload_policy':
      return accept({ type: 'reload_policy', request_id });
    case 'executor_exited': {
      const name = envelope.value('name');
      const reason = envelope.value('reason');
      const stderr = envelope.value('stderr') ?? undefined;
      if (stderr !== undefined && !isBoundedText(stderr, MAX_EXIT_STDERR_BYTES))
        return refuse('invalid_request', `stderr must have 1 to ${MAX_EXIT_STDERR_BYTES} bytes without NUL`);
      return isBoundedText(name, MAX_KEY_BYTES) && isBoundedText(reason, MAX_KEY_BYTES)
        ? accept({ type: 'executor_exited', request_id, name, reason, ...(stderr !== undefined && { stderr }) })
        : refuse('invalid_request', `name and reason must have 1 to ${MAX_KEY_BYTES} bytes without NUL`);
    }
  }
}

function isTimeOrAbsent(value: JsonValue | undefined): value is number | undefined {
  return value === undefined || Number.isSafeInteger(value);
}

function sessionId(envelope: Envelope): string | undefined {
  const value = envelope.value('session_id');
  return typeof value === 'string' && SESSION_ID.test(value) ? value : undefined;
}

const BAD_JOB_ID = 'job_id must be 32 lower-case hex digits, not all zero';
const BAD_REPORT_IDS = 'reservation_id and execution_id must have 1 to 128 bytes';
const BAD_SESSION_ID = 'session_id must match [A-Za-z0-9][A-Za-z0-9._-]{0,127}';

function readSetPriority(envelope: Envelope): RequestResult {
  const [job_id, priority] = [envelope.value('job_id'), envelope.value('priority')];
  if (!isJobId(job_id)) return refuse('invalid_job_id', BAD_JOB_ID);
  if (typeof priority !== 'number' || !Number.isInteger(priority) || Math.abs(priority) > MAX_PRIORITY) {
    return refuse('invalid_request', `priority must be a whole number in -${MAX_PRIORITY}..${MAX_PRIORITY}`);
  }
  return accept({ type: 'set_priority', request_id: envelope.requestId, job_id, priority });
}

function readOpenSession(envelope: Envelope, { maxNameBytes }: RequestLimits): RequestResult {
  const session_id = sessionId(envelope);
  if (session_id === undefined) return refuse('invalid_session', BAD_SESSION_ID);
  const task = envelope.value('task');
  if (!isBoundedText(task, maxNameBytes))
    return refuse('invalid_session', `task must have 1 to ${maxNameBytes} bytes without NUL`);
  const labels = envelope.value('labels') ?? {};
  if (
    typeof labels !== 'object' ||
    Array.isArray(labels) ||
    !Object.values(labels).every((label) => typeof label === 'string') ||
    Buffer.byteLength(JSON.stringify(labels)) > MAX_LABELS_BYTES
  ) {
    return refuse('invalid_session', `labels must be an object of strings of at most ${MAX_LABELS_BYTES} bytes`);
  }
  const request_id = envelope.requestId;
  return accept({ type: 'open_session', request_id, session_id, task, labels: labels as Record<string, string> });
}

const MAX_CLOSE_REASON_BYTES = 64;

function readCloseSession(envelope: Envelope, { sessionGraceMs, maxSessionGraceMs }: RequestLimits): RequestResult {
  const session_id = sessionId(envelope);
  if (session_id === undefined) return refuse('invalid_session', BAD_SESSION_ID);
  const grace_ms = envelope.value('grace_ms') ?? sessionGraceMs;
  if (typeof grace_ms !== 'number' || !Number.isInteger(grace_ms) || grace_ms < 0 || grace_ms > maxSessionGraceMs) {
    return refuse('invalid_session', `grace_ms must be a whole number in 0..${maxSessionGraceMs}`);
  }
  const reason = envelope.value('reason');
  // `reason` only informs, so an invalid value is dropped and the session still closes.
  const kept = isBoundedText(reason, MAX_CLOSE_REASON_BYTES) && { reason };
  return accept({ type: 'close_session', request_id: envelope.requestId, session_id, grace_ms, ...kept });
}

function readOutput(envelope: Envelope): RequestResult {
  const ids = reportIds(envelope);
  if (ids === undefined) return refuse('invalid_execution', BAD_REPORT_IDS);
  const [stream, offset, data] = ['stream', 'offset', 'data'].map((name) => envelope.value(name));
  if (stream !== 'stdout' && stream !== 'stderr') return refuse('invalid_request', 'stream must be stdout or stderr');
  if (typeof offset !== 'number' || !Number.isInteger(offset) || offset < 0 || offset >= 2 ** 48)
    return refuse('invalid_request', 'offset must be a whole number below 2^48');
  if (typeof data !== 'string' || /[^A-Za-z0-9+/=]/.test(data)) return refuse('invalid_request', 'data must be base64');
  return accept({ type: 'output', request_id: envelope.requestId, ...ids, stream, offset, data });
}

function readProgressRequest(envelope: Envelope): RequestResult {
  const ids = reportIds(envelope);
  if (ids === undefined) return refuse('invalid_execution', BAD_REPORT_IDS);
  const text = envelope.raw('progress');
  if (text === undefined || Buffer.byteLength(text) > MAX_PROGRESS_BYTES) {
    return refuse('invalid_progress', `progress must be an object of at most ${MAX_PROGRESS_BYTES} bytes`);
  }
  const progress = readProgress(envelope.value('progress'));
  if (typeof progress === 'string') return refuse('invalid_progress', progress);
  return accept({ type: 'progress', request_id: envelope.requestId, ...ids, progress });
}

/** Reads a progress object. Returns an error message if it is invalid. */
export function readProgress(value: JsonValue | undefined): ProgressReport | string {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'progress must be an object';
  const stage = value['stage'];
  if (typeof stage !== 'string') return 'progress.stage must be a string';
  const progress: { -readonly [K in keyof ProgressReport]: ProgressReport[K] } = { stage };
  const percent = value['percent'] ?? null;
  if (percent !== null) {
    if (typeof percent !== 'number' || !(percent >= 0 && percent <= 100)) return 'progress.percent must lie in 0..100';
    progress.percent = percent;
  }
  const detail = value['detail'] ?? null;
  if (detail !== null) {
    if (typeof detail !== 'string') return 'progress.detail must be a string';
    progress.detail = detail;
  }
  if (value['held'] === true) progress.held = true;
  if (value['ending'] === true) progress.ending = true;
  if (value['coordinating'] === true) progress.coordinating = true;
  if (Number.isSafeInteger(value['busy'])) progress.busy = Number(value['busy']);
  if (Number.isSafeInteger(value['frame'])) progress.frame = Number(value['frame']);
  if (typeof value['waiting'] === 'string') progress.waiting = value['waiting'];
  return { ...progress, ...reportedFacts(value) };
}

function readInspect(envelope: Envelope): RequestResult {
  const value = envelope.value('what');
  const what = INSPECTABLE.find((name) => name === value);
  if (what === undefined) return refuse('invalid_inspect', `what must be one of ${INSPECTABLE.join(', ')}`);
  const limit = envelope.value('limit') ?? DEFAULT_INSPECT_LIMIT;
  if (typeof limit !== 'number' || !Number.isInteger(limit) || limit < 1 || limit > MAX_INSPECT_LIMIT) {
    return refuse('invalid_inspect', `limit must be a whole number in 1..${MAX_INSPECT_LIMIT}`);
  }
  const request: { -readonly [K in keyof Inspect]: Inspect[K] } = {
    type: 'inspect',
    request_id: envelope.requestId,
    what,
    limit,
  };
  for (const [name, maxBytes] of [
    ['id', MAX_ID_BYTES],
    ['cursor', MAX_CURSOR_BYTES],
    ['state', MAX_ID_BYTES],
    ['queue', MAX_KEY_BYTES],
  ] as const) {
    const text = envelope.value(name) ?? null;
    if (text === null) continue;
    if (!isBoundedText(text, maxBytes)) return refuse('invalid_inspect', `${name} must have 1 to ${maxBytes} bytes`);
    request[name] = text;
  }
  const tasks = envelope.value('tasks') ?? null;
  if (tasks !== null) {
    const isKey = (task: JsonValue): task is string => isBoundedText(task, MAX_KEY_BYTES);
    if (!Array.isArray(tasks) || tasks.length > MAX_TASKS_PER_MESSAGE || !tasks.every(isKey)) {
      return refuse('invalid_inspect', `tasks must be an array of at most ${MAX_TASKS_PER_MESSAGE} task keys`);
    }
    request.tasks = tasks;
  }
  const jobIds = envelope.value('job_ids') ?? null;
  if (jobIds !== null) {
    if (!Array.isArray(jobIds) || jobIds.length > MAX_WATCHED_JOBS || !jobIds.every(isJobId))
      return refuse('invalid_inspect', `job_ids must be an array of at most ${MAX_WATCHED_JOBS} job ids`);
    request.job_ids = jobIds;
  }
  const topLevel = envelope.value('top_level') ?? false;
  if (typeof topLevel !== 'boolean') return refuse('invalid_inspect', 'top_level must be a boolean');
  if (topLevel) request.top_level = true;
  if (what === 'tasks' && request.tasks === undefined)
    return refuse('invalid_inspect', 'inspecting tasks needs their keys');
  if (what === 'steps' && request.id === undefined)
    return refuse('invalid_inspect', 'inspecting steps needs the id of their job');
  if ((what === 'job' || what === 'session') && request.id === undefined) {
    return refuse('invalid_inspect', `inspecting a ${what} needs its id`);
  }
  return accept(request);
}
