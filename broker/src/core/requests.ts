/** Checks that a connection may send a request now, and routes the request to its handler. */

import type { ErrorCode, Request } from '@reelhost/protocol';
import { markHeldByStop } from './dispatch/held-waiters.js';
import { brokerError } from './dispatch/settlement.js';
import { cancelJob } from './handlers/cancellation.js';
import { holdForClient, releaseForClient } from './handlers/client-holds.js';
import { readOutput } from './handlers/output-reads.js';
import { setPriority } from './handlers/priority.js';
import { removeJob } from './handlers/removal.js';
import { retryJob } from './handlers/retry.js';
import { enqueue } from './handlers/submission.js';
import { inspect, result, status } from './inspection.js';
import { refusesAccess } from './jobs/access.js';
import { watchEnds } from './jobs/end-watch.js';
import { watch } from './jobs/subscribers.js';
import type { Peer } from './model/peer.js';
import { executorExited } from './peers/absent-executors.js';
import { hello } from './peers/hello.js';
import {
  type ReportIds,
  reportFailed,
  reportInterrupted,
  reportOutput,
  reportPong,
  reportProgress,
  reportStarted,
  reportSucceeded,
  reportUnusable,
} from './peers/reports.js';
import { failStoppedTooOften } from './peers/unannounced-stops.js';
import { runSchedule } from './schedules/schedule-jobs.js';
import { cancelSchedule, declareSchedule } from './schedules/schedules.js';
import { listSchedules, scheduleStatus } from './schedules/views.js';
import { closeSession, openSession } from './sessions/sessions.js';
import { reloadPolicy } from './sharing/policy.js';
import { registerTasks, unregisterTasks, watchRegistry } from './sharing/registry.js';
import { residentRegistered } from './sharing/residents.js';
import { startForSubscriber } from './sharing/standby.js';
import { type Core, type RequestOf, type RequestRef, refuse, reply } from './state.js';

/** A request that arrived intact, but failed validation for its message type. */
export interface UnusableRequest {
  readonly type: string;
  readonly requestId: string;
  readonly code: ErrorCode;
  readonly message: string;
  /** The execution that the request reports on, when it is a readable `succeeded` or `failed`. */
  readonly report: Omit<ReportIds, 'request_id'> | undefined;
}

/** Handles a valid request. `bodyBytes` is the size of its `args`, `result` or `error`; see `Input` in step.ts. */
export function requestReceived(core: Core, peer: Peer, request: Request, bodyBytes: number): void {
  if (isOutOfOrder(core, peer, request.type, request)) return;
  if (peer.outstanding.size > 0) {
    const { maxOutstandingRequests } = core.settings;
    if (peer.outstanding.has(request.request_id)) {
      return refuse(core, peer, request, 'invalid_request', 'this request_id is still in use');
    }
    if (peer.outstanding.size >= maxOutstandingRequests) {
      const text = `${maxOutstandingRequests} requests wait for their reply`;
      return refuse(core, peer, request, 'too_many_requests', text);
    }
  }
  if (refusesAccess(core, peer, request)) return;
  // The compiler cannot see that a handler and its request belong together.
  (HANDLERS[request.type] as Handler<Request['type']>)(core, peer, request, bodyBytes);
}

/**
 * Refuses a request that failed validation. If it is an executor's report whose result or error exceeds a limit, the
 * job fails instead.
 */
export function requestUnusable(core: Core, peer: Peer, unusable: UnusableRequest): void {
  const { type, code, message, report } = unusable;
  const request = { request_id: unusable.requestId };
  if (isOutOfOrder(core, peer, type, request)) return;
  if (report === undefined || code === 'invalid_failure') return refuse(core, peer, request, code, message);
  const failure = code === 'result_too_large' ? 'result_invalid' : 'error_too_large';
  reportUnusable(core, peer, { ...request, ...report }, brokerError(failure, message));
}

/** Refuses a request before `hello`, or a second `hello`. Returns whether the request was refused. */
function isOutOfOrder(core: Core, peer: Peer, type: string, request: RequestRef): boolean {
  if ((peer.mode === 'new') === (type === 'hello')) return false;
  if (peer.mode === 'new') refuse(core, peer, request, 'hello_required', 'the first request must be hello');
  else refuse(core, peer, request, 'already_hello', 'hello was already answered on this connection');
  return true;
}

type Handler<T extends Request['type']> = (core: Core, peer: Peer, request: RequestOf<T>, bodyBytes: number) => void;

const HANDLERS: { readonly [T in Request['type']]: Handler<T> } = {
  hello,
  register_tasks: (core, peer, request) => {
    registerTasks(core, peer, request);
    residentRegistered(core, peer);
    failStoppedTooOften(core, peer);
  },
  unregister_tasks: unregisterTasks,
  heartbeat: (core, peer, request) => reply(core, peer, 'heartbeat_ok', request.request_id, ''),
  pong: reportPong,
  register_schedules: (core, peer, request) =>
    refuse(core, peer, request, 'bulk_scheduling_unsupported', 'declare schedules one by one with schedule'),
  enqueue,
  status,
  result,
  cancel: cancelJob,
  schedule: declareSchedule,
  cancel_schedule: cancelSchedule,
  run_schedule: runSchedule,
  schedules: listSchedules,
  schedule_status: scheduleStatus,
  started: reportStarted,
  succeeded: reportSucceeded,
  failed: reportFailed,
  interrupted: reportInterrupted,
  progress: reportProgress,
  output: reportOutput,
  open_session: openSession,
  close_session: closeSession,
  watch,
  watch_registry: (core, peer, request) => {
    startForSubscriber(core, peer);
    watchRegistry(core, peer, request);
  },
  inspect,
  read_output: readOutput,
  retry: retryJob,
  set_priority: setPriority,
  remove: removeJob,
  watch_ends: watchEnds,
  reload_policy: (core, peer, request) => {
    reloadPolicy(core, peer, request);
    markHeldByStop(core);
  },
  executor_exited: executorExited,
  hold: holdForClient,
  release: releaseForClient,
};
