/**
 * Serves the API for engine clients (specification: Gateway internal API): jobs, session ops, runners, devices,
 * scaling. {@link opAnswer} implements the specification's table of statuses for the results of ops.
 */
import { randomUUID } from 'node:crypto';
import { isJsonObject, RawJson } from '@reelhost/reelbolt-protocol';
import { MOST_ROWS, type Question, USUAL_ROWS, viewOf } from '../core/fleet.js';
import type { Target } from '../core/routing.js';
import { isTerminal } from '../core/transitions.js';
import type { FailedOps } from '../fleet/failed-ops.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Health } from '../fleet/health.js';
import { jobView, runnersView, scalingView } from '../fleet/views.js';
import type { Assigner } from '../jobs/assigner.js';
import { jobRequestOf, laneAt, requireSendable, textOf, UNSTORABLE } from '../jobs/job-requests.js';
import type { JobWatch } from '../jobs/job-watch.js';
import type { CancelRequest, JobsInHand } from '../jobs/jobs-in-hand.js';
import { cancelOtherAttempts, followCancelledKey } from '../jobs/key-cancel.js';
import { type ForwardingParts, runWhereItIs } from '../jobs/op-forwarding.js';
import type { OpAsk, OpOutcome } from '../jobs/ops.js';
import { listDevices, revokeDevice } from '../pairing/devices-api.js';
import { type InviteParts, invite } from '../pairing/pairing.js';
import { listSenders, revokeSender } from '../pairing/senders-api.js';
import type { Senders } from '../senders/senders.js';
import type { Job } from '../store/rows.js';
import { type HttpAnswer, HttpError, type HttpRequest, json, textOfPath } from './http-answer.js';
import { cancellerOf, jobDetail, keepAlive, listJobs, previewRouting, reportOf } from './jobs-api.js';

const LONGEST_WAIT_MS = 60_000;

export interface ApiParts extends ForwardingParts, InviteParts {
  readonly assigner: Assigner;
  readonly watch: JobWatch;
  readonly jobsInHand: JobsInHand;
  readonly fleet: FleetWatch;
  readonly failedOps: FailedOps;
  readonly health: Health;
  readonly senders: Senders;
}

/** Handles the operator's authenticated request under `/internal/v1`. @throws {HttpError} */
export async function internalRoute(parts: ApiParts, request: HttpRequest, path: string): Promise<HttpAnswer> {
  const { method } = request;
  const job = /^\/jobs\/([^/]+)$/.exec(path)?.[1];
  const session = /^\/sessions\/([^/]+)\/ops$/.exec(path)?.[1];
  const device = /^\/devices\/([^/]+)$/.exec(path)?.[1];
  if (path === '/jobs') {
    if (method === 'GET') return await listJobs(parts, request.query);
    return method === 'POST' ? await create(parts, request) : notAllowed('GET, POST');
  }
  if (path === '/jobs/keepalive') return method === 'POST' ? await keepAlive(parts, request) : notAllowed('POST');
  if (job !== undefined) {
    if (method === 'GET') return await read(parts, job, request);
    return method === 'DELETE' ? await cancel(parts, job, { by: cancellerOf(request) }) : notAllowed('GET, DELETE');
  }
  if (session !== undefined) return method === 'POST' ? await runOp(parts, session, request) : notAllowed('POST');
  if (device !== undefined) return method === 'DELETE' ? await revokeDevice(parts, device) : notAllowed('DELETE');
  const execution = /^\/executions\/([^/]+)$/.exec(path)?.[1];
  if (execution !== undefined) return method === 'DELETE' ? await endExecution(parts, execution) : notAllowed('DELETE');
  if (path === '/invitations') return method === 'POST' ? await invite(parts, request) : notAllowed('POST');
  if (path === '/devices') return method === 'GET' ? await listDevices(parts) : notAllowed('GET');
  if (path === '/senders') return method === 'GET' ? await listSenders(parts) : notAllowed('GET');
  const sender = /^\/senders\/([^/]+)$/.exec(path)?.[1];
  if (sender !== undefined) return method === 'DELETE' ? await revokeSender(parts, sender) : notAllowed('DELETE');
  if (path === '/sender') return method === 'GET' ? notASender() : notAllowed('GET');
  const paused = /^\/runners\/([^/]+)\/pause$/.exec(path)?.[1];
  if (paused !== undefined) {
    if (method !== 'PUT' && method !== 'DELETE') return notAllowed('PUT, DELETE');
    return await pause(parts, paused, method === 'PUT');
  }
  const released = /^\/runners\/([^/]+)\/quarantine$/.exec(path)?.[1];
  if (released !== undefined) return method === 'DELETE' ? await release(parts, released) : notAllowed('DELETE');
  const failed = /^\/jobs\/([^/]+)\/fail$/.exec(path)?.[1];
  if (failed !== undefined)
    return method === 'POST' ? await cancel(parts, failed, { failure: reportOf(request) }) : notAllowed('POST');
  if (path === '/routing') return method === 'POST' ? await previewRouting(parts, request) : notAllowed('POST');
  if (path === '/fleet') return method === 'GET' ? await fleet(parts, request.query) : notAllowed('GET');
  if (path === '/runners') return method === 'GET' ? runners(parts, request.query) : notAllowed('GET');
  if (path === '/scaling') return method === 'GET' ? await scaling(parts) : notAllowed('GET');
  throw new HttpError(404, 'not_found', 'there is no such route');
}

function notAllowed(allowed: string): never {
  throw new HttpError(405, 'method_not_allowed', `this route allows only ${allowed}`);
}

function notASender(): never {
  throw new HttpError(404, 'sender_not_found', 'the internal token belongs to no sender');
}

async function create(parts: ApiParts, request: HttpRequest): Promise<HttpAnswer> {
  const view = await createJob(parts, jobRequestOf(request, parts.limits, parts.clock.now()));
  return json(view.created ? 201 : 200, view);
}

/**
 * Stores a validated job, or finds the existing job with the same idempotency key. Returns the job as the API shows it.
 */
export async function createJob(
  parts: ApiParts,
  wanted: ReturnType<typeof jobRequestOf>,
): Promise<Record<string, unknown> & { readonly created: boolean }> {
  const { store, assigner, clock, runners, log } = parts;
  await store.queue.addLane(wanted.lane);
  const { job: stored, created } = await store.jobs.create(wanted.job);
  const isMoved = stored.state === 'Queued' && stored.target !== wanted.job.target;
  const job = await followCancelledKey(parts, isMoved ? await retarget(parts, stored, wanted.job.target) : stored);
  if (created || isMoved) {
    log('info', created ? 'job.created' : 'job.retargeted', { jobId: job.id });
    assigner.waits(job.lane);
    void assigner.assign();
  }
  if (!created && job.abandonAfterSec != null) await store.jobs.keepAlive([job.id], clock.now());
  return Object.assign(jobView(job, runners), { created });
}

/**
 * Moves a queued job to another target: the pool or the organisation's devices. An engine client asks for this by
 * repeating its request with the new target, which is not part of the idempotency key.
 */
async function retarget({ store }: ApiParts, job: Job, target: Target): Promise<Job> {
  const lane = laneAt(target, job);
  await store.queue.addLane(lane);
  return await store.jobs.retarget(job.id, lane);
}

/** Parses `30s`, `500ms` or a number of seconds into milliseconds, up to `LONGEST_WAIT_MS`. No text gives 0. */
function waitMsOf(text: string | null): number {
  if (text === null || text === '') return 0;
  const match = /^(\d+)(ms|s)?$/.exec(text);
  if (match === null) throw new HttpError(400, 'bad_request', 'wait must be a duration such as 30s');
  return Math.min(LONGEST_WAIT_MS, Number(match[1]) * (match[2] === 'ms' ? 1 : 1000));
}

async function read(parts: ApiParts, jobId: string, { query, signal }: HttpRequest): Promise<HttpAnswer> {
  const { store, clock, watch } = parts;
  const goal = query.get('until') ?? 'finished';
  if (goal !== 'started' && goal !== 'finished')
    throw new HttpError(400, 'bad_request', 'until must be started or finished');
  const waitMs = waitMsOf(query.get('wait'));
  const until = clock.now() + waitMs;
  for (;;) {
    // Subscribe before reading the job, or a change between the read and the wait would be missed.
    const change = clock.now() < until ? watch.change(jobId, until, goal === 'started') : undefined;
    const job = known(await store.jobs.readDetailed(jobId));
    const isReached = isTerminal(job.state) || (goal === 'started' && job.state === 'Running');
    if (change === undefined || isReached) return await jobDetail(parts, job, waitMs > 0 && !isReached);
    await change;
    if (clock.isStopped) throw new HttpError(503, 'gateway_stopping', 'the gateway is shutting down');
    if (signal.aborted) return json(200, {});
  }
}

function known<T extends Job>(job: T | undefined): T {
  if (job === undefined) throw noSuchJob();
  return job;
}

export function noSuchJob(): HttpError {
  return new HttpError(404, 'job_not_found', 'there is no such job');
}

async function cancel(parts: ApiParts, jobId: string, request: CancelRequest): Promise<HttpAnswer> {
  const job = known(await parts.jobsInHand.cancel(jobId, request));
  const alsoCancelled = request.by === 'operator' ? await cancelOtherAttempts(parts, job) : undefined;
  return json(isTerminal(job.state) ? 200 : 202, { ...jobView(job, parts.runners), alsoCancelled });
}

/**
 * Marks an execution as ended. The periodic maintenance then cancels its jobs, including those that are submitted
 * during the next 24 hours.
 */
async function endExecution({ store, clock }: ApiParts, name: string): Promise<HttpAnswer> {
  const executionId = textOf({ executionId: textOfPath(name) }, 'executionId');
  await store.jobs.endExecution(executionId, clock.now());
  return json(202, { executionId });
}

/** Pauses or resumes a runner at all gateways. Its running jobs continue. */
async function pause(parts: ApiParts, name: string, isPaused: boolean): Promise<HttpAnswer> {
  const { store, clock, runners, assigner, fleet: watch } = parts;
  const runner = textOfPath(name);
  if (!(await store.fleet.pause(runner, isPaused ? clock.now() : null))) throw noSuchRunner();
  runners.pause(await store.fleet.paused());
  watch.changed();
  if (!isPaused) void assigner.assign();
  return json(200, { runner, paused: isPaused });
}

async function release({ health, assigner, fleet: watch }: ApiParts, name: string): Promise<HttpAnswer> {
  const runner = textOfPath(name);
  if (!(await health.release(runner))) throw noSuchRunner();
  watch.changed();
  void assigner.assign();
  return json(200, { runner, quarantined: false });
}

function noSuchRunner(): HttpError {
  return new HttpError(404, 'runner_not_found', 'there is no such runner; a key is device:ID or pool:NAME');
}

async function fleet(parts: ApiParts, query: URLSearchParams): Promise<HttpAnswer> {
  const snapshot = await parts.fleet.now();
  return json(200, { at: new Date(parts.clock.now()).toISOString(), ...viewOf(snapshot, questionOf(query)) });
}

/** Parses the `find` and `most` parameters of a request for the fleet. @throws {HttpError} 400 */
export function questionOf(query: URLSearchParams): Question {
  const most = Number(query.get('most') ?? USUAL_ROWS);
  if (!Number.isInteger(most) || most < 0 || most > MOST_ROWS) {
    throw new HttpError(400, 'bad_request', `most must be an integer from 0 to ${MOST_ROWS}`);
  }
  return { find: (query.get('find') ?? '').slice(0, 200), most };
}

function runners(parts: ApiParts, query: URLSearchParams): HttpAnswer {
  const caps = (query.get('caps') ?? '').split(',').filter((cap) => cap !== '');
  const org = query.get('org') ?? '';
  const found = runnersView(parts, org === '' ? undefined : org, caps);
  return json(200, {
    gatewayInstance: parts.store.instance,
    online: found.length,
    runners: found,
    failedOps: parts.failedOps.latest,
  });
}

async function scaling({ store, runners, limits }: ApiParts): Promise<HttpAnswer> {
  return json(200, scalingView(await store.queue.depth(), runners, limits.scalingBuffer));
}

async function runOp(parts: ApiParts, sessionId: string, request: HttpRequest): Promise<HttpAnswer> {
  const { opId = randomUUID(), op, args = {}, timeoutSec = 0 } = request.body ?? {};
  const isDuration = Number.isSafeInteger(timeoutSec) && Number(timeoutSec) >= 0;
  if (!isDuration) throw new HttpError(400, 'bad_request', "timeoutSec must be an integer; 0 uses the job's timeout");
  if (typeof opId !== 'string' || UNSTORABLE.test(opId) || typeof op !== 'string' || !isJsonObject(args)) {
    throw new HttpError(400, 'bad_request', 'op and opId must be strings, and args an object');
  }
  const raw = new RawJson(request.memberText('args') ?? '{}');
  // Check that the op can be sent to a runner. Dummy job and session ids are enough, because only the payload can be
  // invalid.
  requireSendable({ type: 'op.request', jobId: 'x', sessionId: 'x', payload: { opId, op, args: raw, timeoutSec: 1 } });
  const ask: OpAsk = {
    sessionId,
    opId,
    op,
    args: raw,
    timeoutSec: timeoutSec === 0 ? undefined : Number(timeoutSec),
    signal: request.signal,
  };
  const outcome = await runWhereItIs(parts, ask, request);
  return 'status' in outcome ? outcome : opAnswer(outcome);
}

/**
 * Turns an op's outcome into an HTTP response, or throws it as an {@link HttpError}. The kinds of failure have
 * different statuses or codes, because an engine client reacts differently to each.
 */
function opAnswer(outcome: Exclude<OpOutcome, { kind: 'moved' }>): HttpAnswer {
  switch (outcome.kind) {
    case 'answered':
      return { status: 200, text: `${outcome.answerText.slice(0, -1)},"opId":${JSON.stringify(outcome.opId)}}` };
    case 'lost':
      throw new HttpError(410, 'session_lost', 'the session has ended; open a new one', {
        reason: outcome.reason,
      });
    case 'inFlight':
      throw new HttpError(409, 'op_in_flight', 'the session is already running an op', { opId: outcome.opId });
    case 'cancelled':
      throw new HttpError(409, 'op_cancelled', 'the job was cancelled while the op ran');
    case 'timeout':
      throw new HttpError(504, 'op_timeout', 'no answer within the deadline; a retry with the same opId is safe', {
        opId: outcome.opId,
      });
  }
}
