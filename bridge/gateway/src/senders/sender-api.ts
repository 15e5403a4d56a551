/**
 * Serves the internal API to senders. Only the routes in {@link SENDER_ROUTES} are allowed, so a route that is added to
 * the internal API stays closed to senders until it is listed there.
 *
 * Each sender has its own namespace, which is hidden from it. The gateway stores the sender's execution ids as
 * `<id>@<senderId>`, hashes its idempotency keys together with its id, and keeps its files below `senders/<senderId>/`.
 * So rules that compare these names, such as "an execution has only one open session", apply to each sender separately.
 */
import { hash } from 'node:crypto';
import { memberSpan } from '@reelhost/reelbolt-protocol/internal';
import { MOST_ROWS } from '../core/fleet.js';
import { ONLY_ORG } from '../files/file-store.js';
import { answerFilesCall } from '../files/files-api.js';
import type { FileStore } from '../files/index.js';
import { runnersView } from '../fleet/views.js';
import { bad } from '../http/body-fields.js';
import { type HttpAnswer, HttpError, type HttpRequest, json, textOfPath } from '../http/http-answer.js';
import { type ApiParts, createJob, internalRoute, noSuchJob } from '../http/internal-api.js';
import { keepAlive, listJobs, previewRouting } from '../http/jobs-api.js';
import { idempotencyKeyOf, jobRequestOf, textOf } from '../jobs/job-requests.js';
import { noSuchSession } from '../jobs/op-forwarding.js';
import { filesOf } from './sender-files.js';
import { type Caller, revokedError, SENDER_REVOKED } from './senders.js';

interface Call {
  readonly parts: ApiParts;
  readonly files: FileStore | undefined;
  readonly sender: Caller;
  readonly request: HttpRequest;
  readonly path: string;
  /** The `{id}` of the route, as it stands in the path. */
  readonly id: string;
}

/** The routes that a sender may call, named as in `openapi.json`. */
export const SENDER_ROUTES: Readonly<Record<string, (call: Call) => Promise<HttpAnswer>>> = {
  'GET /sender': async ({ sender: { id, name, orgId } }) => json(200, { senderId: id, name, orgId }),
  'POST /jobs': create,
  'GET /jobs': list,
  'POST /jobs/keepalive': ({ parts, request, sender }) => keepAlive(parts, request, sender.id),
  'GET /jobs/{id}': onOwnJob,
  'DELETE /jobs/{id}': cancel,
  'POST /jobs/{id}/fail': onOwnJob,
  'POST /sessions/{id}/ops': onOwnSession,
  'DELETE /executions/{id}': endExecution,
  'POST /routing': ({ parts, request, sender }) => previewRouting(parts, inOwnOrg(request, sender)),
  'GET /runners': runners,
  'GET /fleet': absentRunners,
  'GET /files': onOwnFiles,
  'DELETE /files': onOwnFiles,
  'POST /files/url': onOwnFiles,
  'POST /files/move': onOwnFiles,
};

const ROUTES = new Map(Object.entries(SENDER_ROUTES));
/** An `{id}` is always the second part of a path. */
const WITH_ID = /^(\/[^/]+\/)([^/]+)(.*)$/s;
/** The usual limit of 256 characters, minus the length of the suffix `@<senderId>`. */
const MAX_EXECUTION_ID_LENGTH = 239;

/** Handles a sender's request under `/internal/v1`. @throws {HttpError} */
export async function senderRoute({ parts, files, sender, request, path }: Omit<Call, 'id'>): Promise<HttpAnswer> {
  const [, before = '', id = '', after = ''] = WITH_ID.exec(path) ?? [];
  const answer = ROUTES.get(`${request.method} ${path}`) ?? ROUTES.get(`${request.method} ${before}{id}${after}`);
  if (answer !== undefined) return await answer({ parts, files, sender, request, path, id });
  throw new HttpError(403, 'forbidden', "this route is closed to senders; it needs the gateway's internal token");
}

async function create({ parts, request, sender }: Call): Promise<HttpAnswer> {
  const wanted = jobRequestOf(inOwnOrg(request, sender), parts.limits, parts.clock.now());
  const { job } = wanted;
  const { executionId, idempotencyKey } = job;
  Object.assign(job, {
    executionId: storedExecutionId(executionId, sender),
    // This key cannot collide with the key of an operator's job, because that is the hash of a text with `|` in it (see
    // `idempotencyKeyOf`), and the text hashed here has none.
    idempotencyKey: hash('sha256', `${sender.id}:${idempotencyKey}`),
    spec: storedSpec(job.spec, sender),
    senderId: sender.id,
    sender: sender.name,
  });
  const view = await createJob(parts, wanted);
  if (!view.created) return json(200, withOwnNames(view, sender));
  return json(201, Object.assign(view, { executionId, idempotencyKey }));
}

async function list({ parts, request, sender }: Call): Promise<HttpAnswer> {
  const query = new URLSearchParams(request.query);
  const executionId = query.get('executionId');
  if (executionId) query.set('executionId', storedExecutionId(executionId, sender));
  if (query.get('orgId')) query.set('orgId', ownOrg(query.get('orgId'), sender));
  const page = JSON.parse((await listJobs(parts, query, sender.id)).text) as { jobs: Record<string, unknown>[] };
  return json(200, { ...page, jobs: page.jobs.map((job) => withOwnNames(job, sender)) });
}

/** Cancels a sender's own job. The holder of a sender's token is never the operator, whatever it says. */
async function cancel(call: Call): Promise<HttpAnswer> {
  if (call.request.query.get('by') === 'operator') call.request.query.set('by', 'sender');
  return await onOwnJob(call);
}

async function onOwnJob({ parts, request, path, sender, id }: Call): Promise<HttpAnswer> {
  if (!(await isOwn(sender, `jobs/${id}`, () => parts.store.senders.hasJob(sender.id, id)))) throw noSuchJob();
  const { status, text } = await internalRoute(parts, request, path);
  const job = JSON.parse(text) as { cancel?: { why: string } | null };
  // Refuse the request if the job was cancelled because its sender was revoked. The token check misses a revocation
  // that happened while this request was waiting, or that this replica has not learned of yet.
  if (job.cancel?.why === SENDER_REVOKED) throw revokedError(sender);
  return json(status, withOwnNames(job, sender));
}

/**
 * Runs an op in a session, after checking that the session belongs to the sender. If the op is forwarded to another
 * replica, that one cannot repeat the check, because the forwarded request carries the gateway's internal token.
 */
async function onOwnSession({ parts, request, path, sender, id }: Call): Promise<HttpAnswer> {
  if (!(await isOwn(sender, `sessions/${id}`, () => parts.store.senders.hasSession(sender.id, id))))
    throw noSuchSession();
  return await internalRoute(parts, request, path);
}

async function isOwn({ owned }: Caller, path: string, ask: () => Promise<boolean>): Promise<boolean> {
  if (!owned.has(path) && (await ask())) owned.add(path);
  return owned.has(path);
}

async function endExecution({ parts: { store, clock }, sender, id }: Call): Promise<HttpAnswer> {
  const executionId = textOf({ executionId: textOfPath(id) }, 'executionId');
  await store.jobs.endExecution(storedExecutionId(executionId, sender), clock.now());
  return json(202, { executionId });
}

/**
 * Lists the runners that could serve the sender, with only the fields that engine clients read. It reveals nothing
 * about their jobs or owners.
 */
async function runners({ parts, request: { query }, sender }: Call): Promise<HttpAnswer> {
  const caps = (query.get('caps') ?? '').split(',').filter((cap) => cap !== '');
  const found = runnersView(parts, ownOrg(query.get('org'), sender), caps).map(
    ({ runnerId, kind, freeSlots, jobTypes, capabilities: { ffmpegVersion } }) => ({
      runnerId,
      kind,
      freeSlots,
      jobTypes,
      capabilities: { ffmpegVersion },
    }),
  );
  return json(200, { online: found.length, runners: found });
}

/**
 * Lists the disconnected runners that could serve the sender, each with the time at which it left, so that an engine
 * client can wait for one that has just left.
 */
async function absentRunners({ parts: { fleet, clock }, sender }: Call): Promise<HttpAnswer> {
  const absent = (await fleet.now()).machines
    .filter(({ state, orgId }) => state === 'away' && (orgId ?? sender.orgId) === sender.orgId)
    .map(({ state, since }) => ({ state, since }));
  const machines = { total: absent.length, list: absent.slice(0, MOST_ROWS) };
  return json(200, { at: new Date(clock.now()).toISOString(), machines });
}

async function onOwnFiles({ files, request, path, sender }: Call): Promise<HttpAnswer> {
  if (files === undefined) throw new HttpError(404, 'not_found', 'there is no such route');
  const { method, query } = request;
  const { body } = inOwnOrg(request, sender);
  return await answerFilesCall(filesOf(files, sender), { method, path, query, body });
}

function inOwnOrg({ body, memberText }: HttpRequest, sender: Caller): Pick<HttpRequest, 'body' | 'memberText'> {
  return { body: { ...body, orgId: ownOrg(body?.['orgId'], sender) }, memberText };
}

/**
 * Returns the sender's organisation, and refuses any other. `default` is accepted, because an engine client sends it if
 * it was given no organisation.
 */
function ownOrg(named: unknown, { name, orgId }: Caller): string {
  if (named == null || named === '' || named === ONLY_ORG || named === orgId) return orgId;
  const message = `the sender "${name}" belongs to organisation "${orgId}"; name that one, or none`;
  throw new HttpError(403, 'wrong_organisation', message);
}

/** Adds the sender's id to an execution id. The suffix has a fixed length, so the ids of two senders cannot collide. */
function storedExecutionId(executionId: string, { id }: Caller): string {
  if (executionId.length <= MAX_EXECUTION_ID_LENGTH) return `${executionId}@${id}`;
  throw bad(`executionId of a sender must have at most ${MAX_EXECUTION_ID_LENGTH} characters`);
}

/**
 * Adds the sender's id to the spec's `executionId`, by which a runner identifies a piece of work. The rest of the
 * spec's text is unchanged.
 */
function storedSpec(spec: string, { id }: Caller): string {
  const [start, end] = memberSpan(spec, 'executionId') ?? [0, 0];
  const value = spec.slice(start, end).trim();
  return value.startsWith('"') ? `${spec.slice(0, start)}${value.slice(0, -1)}@${id}"${spec.slice(end)}` : spec;
}

function withOwnNames(job: Record<string, unknown>, { id }: Caller): Record<string, unknown> {
  const { executionId: stored, idempotencyKey, stepId, iteration, purpose } = job;
  if (typeof stored !== 'string') return job;
  const executionId = stored.slice(0, -id.length - 1);
  job['executionId'] = executionId;
  if (idempotencyKey !== undefined)
    job['idempotencyKey'] = idempotencyKeyOf(executionId, String(stepId), Number(iteration), String(purpose));
  return job;
}
