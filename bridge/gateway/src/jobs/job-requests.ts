/**
 * Validates an engine client's request for a job and adds defaults (specification: Gateway internal API; Idempotency,
 * jobs). The gateway computes the idempotency key itself, and refuses a request that states a different one. It also
 * refuses a job whose `assign` message could not be sent to a runner, for example because it is too large.
 */
import { hash, randomUUID } from 'node:crypto';
import {
  DEFAULT_IDLE_TIMEOUT_SEC,
  type GatewayDraft,
  hostNameOf,
  isJsonObject,
  type JsonObject,
  MAX_SESSION_SEC,
  writeOutbound,
} from '@reelhost/reelbolt-protocol';
import { malformedRequirement } from '@reelhost/reelbolt-protocol/requirements';
import { z } from 'zod';
import type { GatewayLimits } from '../core/limits.js';
import type { Lane, Target } from '../core/routing.js';
import { bad, NO_TEXT, parse, text, texts, whole } from '../http/body-fields.js';
import { HttpError, type HttpRequest } from '../http/http-answer.js';
import type { Draft } from '../runners/connection.js';
import { UNSTORABLE } from '../store/database.js';
import { type NewJob, ONLY_FOR_WAITING_WORK } from '../store/rows.js';
import { assignOf } from './jobs-in-hand.js';
import { laneOf } from './lanes.js';

export { laneAt } from './lanes.js';

const GIB = 1024 ** 3;
/** The default output limit of each job type, in bytes. Unknown types get the largest. */
const OUTPUT_CAPS = new Map([
  ['remotion.workspace-session', 2 * GIB],
  ['video.compile', 4 * GIB],
  ['video.analyze.extract', GIB / 2],
]);

export { UNSTORABLE };

const MAX_AVOIDED = 32;
const MAX_ABANDON_SEC = 86_400;
const MAX_FFMPEG_MAJOR = 999;
const SMALL_SPEC = 100_000;
/** A placeholder as long as the longest job token, whose claims hold an organisation id of 256 characters. */
const LONGEST_TOKEN = 'x'.repeat(2_048);

const NO_OBJECT = 'must be an object';
const object = z.custom<JsonObject>(isJsonObject, NO_OBJECT).nullish();
const seconds = (most: number): ReturnType<typeof whole> =>
  whole(most).refine((sec) => sec !== 0, 'must be at least 1');

const JOB = z.object({
  executionId: text,
  stepId: text.optional(),
  iteration: whole(),
  purpose: z.union([z.literal(''), text], NO_TEXT),
  jobType: text,
  limits: z.object({ idleTimeoutSec: whole(MAX_SESSION_SEC) }, NO_OBJECT).nullish(),
  timeoutSec: seconds(MAX_SESSION_SEC),
  spec: object,
  target: z.enum(['CloudPool', 'OrgRunner'], 'must be CloudPool or OrgRunner'),
  abandonAfterSec: seconds(MAX_ABANDON_SEC),
  evictWhenSilent: z.boolean('must be true or false').nullish(),
  priority: z.int('must be an integer; higher runs first').nullish(),
  name: text.nullish(),
  title: text.nullish(),
  jobKey: text.nullish(),
});

/**
 * The schema of an optional text field of `requiredCaps`, in which ReelBolt's engine states a job's requirements. An
 * empty string there means no requirement, as does 0 in a numeric field.
 */
const pin = z.preprocess((value) => (value === '' ? null : value), text.nullish()).optional();
const PINS = { ffmpegMajor: whole(MAX_FFMPEG_MAJOR), container: pin, runtimeImageDigest: pin, fontsetVersion: pin };
const DEMAND = z.object({
  jobType: text,
  requiredCaps: z.object({ ...PINS, minOutputBytes: whole() }, NO_OBJECT).nullish(),
  requires: object,
  avoidRunners: texts(MAX_AVOIDED).nullish(),
  orgId: text,
  limits: z.object({ maxOutputBytes: whole() }, NO_OBJECT).nullish(),
});

/** `sha256(executionId|stepId|iteration|purpose)` in lower-case hex. */
export function idempotencyKeyOf(executionId: string, stepId: string, iteration: number, purpose: string): string {
  return hash('sha256', `${executionId}|${stepId}|${iteration}|${purpose}`);
}

/** Checks a creation request. @throws {HttpError} 400 with the name of the field, or 413 */
export function jobRequestOf(
  request: Pick<HttpRequest, 'body' | 'memberText'>,
  limits: GatewayLimits,
  now: number,
): { job: NewJob; lane: Lane } {
  const body = request.body ?? {};
  const given = parse(JOB, body);
  const { executionId, stepId = '', purpose, jobType } = given;
  const iteration = given.iteration ?? 0;
  const idempotencyKey = idempotencyKeyOf(executionId, stepId, iteration, purpose);
  if (body['idempotencyKey'] !== undefined && body['idempotencyKey'] !== idempotencyKey) {
    throw bad('idempotencyKey must be sha256(executionId|stepId|iteration|purpose) in hex; it may be left out');
  }
  const isGiven = Object.keys(given.spec ?? {}).length > 0;
  const spec = (isGiven ? request.memberText('spec') : undefined) ?? defaultSpec(jobType, executionId, stepId);
  const { lane, requires, maxOutputBytes } = demandOf(body, given.target);
  const job: NewJob = {
    id: randomUUID(),
    idempotencyKey,
    lane: lane.id,
    executionId,
    stepId,
    iteration,
    purpose,
    jobType,
    target: lane.target,
    orgId: lane.orgId,
    priority: given.priority ?? 0,
    timeoutSec: given.timeoutSec ?? MAX_SESSION_SEC,
    maxOutputBytes,
    idleTimeoutSec: Math.max(1, given.limits?.idleTimeoutSec ?? DEFAULT_IDLE_TIMEOUT_SEC),
    isOneShot: limits.oneShotJobTypes.includes(jobType) ? 1 : 0,
    maxAttempts: limits.maxAttempts,
    createdAt: now,
    requires: JSON.stringify(requires),
    spec,
    name: given.name ?? null,
    title: given.title ?? null,
    jobKey: given.jobKey ?? null,
    avoidRunners: lane.needs === undefined ? null : JSON.stringify(lane.needs.avoidRunners),
    abandonAfterSec: given.abandonAfterSec ?? (given.evictWhenSilent === true ? ONLY_FOR_WAITING_WORK : null),
  };
  // Test that the job's `assign` message can be sent, unless the spec is small and `requires` is empty. The other
  // fields were validated above.
  const isPlain = job.requires === '{}' && spec.length < SMALL_SPEC;
  if (!isPlain) requireSendable(assignOf({ ...job, leaseEpoch: 1, attempt: 0 }, LONGEST_TOKEN));
  return { job, lane };
}

/** Refuses a message that could not be sent to a runner. @throws {HttpError} 413 if it is too large, otherwise 400 */
export function requireSendable(draft: Draft): void {
  const written = writeOutbound({ id: randomUUID(), ...draft } as GatewayDraft, 'gatewayToRunner');
  if (written.ok) return;
  if (written.reason === 'bad_message') throw bad(written.detail.replace(/^payload\./, ''));
  const remedy = 'this does not fit into a payload of 4 MiB; move the content through a presigned URL';
  throw new HttpError(413, 'body_too_large', remedy);
}

/** Reads the fields of a request that decide which runners match. @throws {HttpError} 400 */
export function demandOf(
  body: JsonObject,
  target: Target,
): { lane: Lane; requires: JsonObject; maxOutputBytes: number } {
  const { jobType, orgId, avoidRunners, limits, requiredCaps, requires: stated } = parse(DEMAND, body);
  const { ffmpegMajor, minOutputBytes, ...pins } = requiredCaps ?? {};
  const requires = {
    ...Object.fromEntries(Object.entries(pins).filter(([, value]) => value != null)),
    ...(ffmpegMajor ? { ffmpegVersion: `>=${ffmpegMajor}` } : {}),
    ...stated,
  } as JsonObject;
  const flaw = malformedRequirement(requires);
  if (flaw !== undefined) throw bad(flaw);
  const outputCap = OUTPUT_CAPS.get(hostNameOf(jobType)) ?? 4 * GIB;
  const maxOutputBytes = Math.max(limits?.maxOutputBytes ?? outputCap, minOutputBytes ?? 0);
  return { lane: laneOf(target, orgId, jobType, requires, avoidRunners ?? []), requires, maxOutputBytes };
}

function defaultSpec(jobType: string, executionId: string, stepId: string): string {
  if (hostNameOf(jobType) === 'video.compile') return JSON.stringify({ executionId, stepId, mode: 'Reencode' });
  if (jobType === 'remotion.workspace-session') {
    return JSON.stringify({ executionId, template: { name: 'default', version: '1' } });
  }
  return JSON.stringify({ executionId, stepId });
}

/** Reads a string field of a request body. @throws {HttpError} 400 */
export function textOf(body: JsonObject, name: string): string {
  return parse(text, body[name], name);
}

/** Reads a field of a request body that is an array of at most `most` strings. @throws {HttpError} 400 */
export function textsOf(body: JsonObject, name: string, most: number): string[] {
  return parse(texts(most), body[name], name);
}
