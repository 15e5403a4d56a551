/**
 * Validates the engine's request for a job and adds defaults (Gateway internal API; Idempotency, jobs). The key is
 * computed here from its four parts. If the request contains a key, it must be equal. A job whose assign could not be
 * sent later is refused now.
 */
import { hash, randomUUID } from 'node:crypto';
import {
  DEFAULT_IDLE_TIMEOUT_SEC,
  type GatewayDraft,
  isJsonObject,
  type JsonObject,
  MAX_SESSION_SEC,
  writeOutbound,
} from '@reelhost/reelbolt-protocol';
import { malformedRequirement, REQUIREMENT_NAMES } from '@reelhost/reelbolt-protocol/requirements';
import type { GatewayLimits } from '../core/limits.js';
import type { Lane, Target } from '../core/routing.js';
import { HttpError, type HttpRequest } from '../http/http-answer.js';
import type { Draft } from '../runners/connection.js';
import { UNSTORABLE } from '../store/database.js';
import type { NewJob } from '../store/rows.js';
import { assignOf } from './jobs-in-hand.js';

const GIB = 1024 ** 3;
/** Default caps per job type. Unknown types get the largest. */
const OUTPUT_CAPS: Readonly<Record<string, number>> = {
  'remotion.workspace-session': 2 * GIB,
  'video.compile': 4 * GIB,
  'video.analyze.extract': GIB / 2,
};

export { UNSTORABLE };

const MAX_AVOIDED = 32;
const MAX_ABANDON_SEC = 86_400;
const MAX_FFMPEG_MAJOR = 999;
const SMALL_SPEC = 100_000;
/** As long as the longest token: its claims hold an organisation of 256 characters. */
const LONGEST_TOKEN = 'x'.repeat(2_048);

/** `sha256(executionId|stepId|iteration|purpose)` in lower-case hex. */
export function idempotencyKeyOf(executionId: string, stepId: string, iteration: number, purpose: string): string {
  return hash('sha256', `${executionId}|${stepId}|${iteration}|${purpose}`);
}

/** Checks a creation request. @throws {HttpError} 400 with the name of the field, or 413 */
export function jobRequestOf(request: HttpRequest, limits: GatewayLimits, now: number): { job: NewJob; lane: Lane } {
  const body = request.body ?? {};
  const executionId = textOf(body, 'executionId');
  const stepId = body['stepId'] === undefined ? '' : textOf(body, 'stepId');
  const iteration = wholeOf(body, 'iteration', 0, Number.MAX_SAFE_INTEGER);
  const purpose = body['purpose'] === '' ? '' : textOf(body, 'purpose');
  const jobType = textOf(body, 'jobType');
  const idempotencyKey = idempotencyKeyOf(executionId, stepId, iteration, purpose);
  if (body['idempotencyKey'] !== undefined && body['idempotencyKey'] !== idempotencyKey) {
    throw bad('idempotencyKey must be sha256(executionId|stepId|iteration|purpose) in hex; it may be left out');
  }
  const own = objectOf(body, 'limits');
  const timeoutSec = wholeOf(body, 'timeoutSec', MAX_SESSION_SEC, MAX_SESSION_SEC);
  if (timeoutSec === 0) throw bad('timeoutSec must be at least 1');
  const isGiven = Object.keys(objectOf(body, 'spec')).length > 0;
  const spec = (isGiven ? request.memberText('spec') : undefined) ?? defaultSpec(jobType, executionId, stepId);
  const { lane, requires, maxOutputBytes } = demandOf(body, targetOf(body));
  const abandonAfterSec = body['abandonAfterSec'] == null ? null : wholeOf(body, 'abandonAfterSec', 0, MAX_ABANDON_SEC);
  if (abandonAfterSec === 0) throw bad('abandonAfterSec must be at least 1');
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
    priority: priorityOf(body),
    timeoutSec,
    maxOutputBytes,
    idleTimeoutSec: Math.max(1, wholeOf(own, 'idleTimeoutSec', DEFAULT_IDLE_TIMEOUT_SEC, MAX_SESSION_SEC)),
    isOneShot: limits.oneShotJobTypes.includes(jobType) ? 1 : 0,
    maxAttempts: limits.maxAttempts,
    createdAt: now,
    requires: JSON.stringify(requires),
    spec,
    name: body['name'] == null ? null : textOf(body, 'name'),
    avoidRunners: lane.needs === undefined ? null : JSON.stringify(lane.needs.avoidRunners),
    abandonAfterSec,
  };
  // All other fields were checked above, so nothing else can keep the assign from being sent.
  const isPlain = job.requires === '{}' && spec.length < SMALL_SPEC;
  if (!isPlain) requireSendable(assignOf({ ...job, leaseEpoch: 1, attempt: 0 }, LONGEST_TOKEN));
  return { job, lane };
}

/** Refuses what no message can carry. @throws {HttpError} 413 if it is too large, otherwise 400 */
export function requireSendable(draft: Draft): void {
  const written = writeOutbound({ id: randomUUID(), ...draft } as GatewayDraft, 'gatewayToRunner');
  if (written.ok) return;
  if (written.reason === 'bad_message') throw bad(written.detail.replace(/^payload\./, ''));
  const remedy = 'this does not fit into a payload of 4 MiB; move the content through a presigned URL';
  throw new HttpError(413, 'body_too_large', remedy);
}

/** The part of a request that decides which runners match. @throws {HttpError} 400 */
export function demandOf(
  body: JsonObject,
  target: Target,
): { lane: Lane; requires: JsonObject; maxOutputBytes: number } {
  const jobType = textOf(body, 'jobType');
  const pins = objectOf(body, 'requiredCaps');
  const requires = { ...requirementsOfPins(pins), ...objectOf(body, 'requires') };
  const flaw = malformedRequirement(requires);
  if (flaw !== undefined) throw bad(flaw);
  const avoided = body['avoidRunners'] == null ? [] : textsOf(body, 'avoidRunners', MAX_AVOIDED);
  const cap = OUTPUT_CAPS[jobType] ?? 4 * GIB;
  return {
    lane: laneOf(target, textOf(body, 'orgId'), jobType, requires, avoided),
    requires,
    maxOutputBytes: Math.max(
      wholeOf(objectOf(body, 'limits'), 'maxOutputBytes', cap, Number.MAX_SAFE_INTEGER),
      wholeOf(pins, 'minOutputBytes', 0, Number.MAX_SAFE_INTEGER),
    ),
  };
}

/** ReelBolt's engine states its requirements as `requiredCaps`, where 0 and an empty text require nothing. */
function requirementsOfPins(pins: JsonObject): JsonObject {
  const texts = ['container', 'runtimeImageDigest', 'fontsetVersion'].filter((name) => (pins[name] ?? '') !== '');
  const major = wholeOf(pins, 'ffmpegMajor', 0, MAX_FFMPEG_MAJOR);
  return {
    ...Object.fromEntries(texts.map((name) => [name, textOf(pins, name)])),
    ...(major === 0 ? {} : { ffmpegVersion: `>=${major}` }),
  };
}

/** The lane of a stored job at another target. */
export function laneAt(target: Target, { orgId, jobType, requires, avoidRunners }: NewJob): Lane {
  return laneOf(target, orgId, jobType, JSON.parse(requires), JSON.parse(avoidRunners ?? '[]'));
}

function laneOf(target: Target, orgId: string, jobType: string, requires: JsonObject, avoided: string[]): Lane {
  const pinned = (name: string): string | null => (typeof requires[name] === 'string' ? requires[name] : null);
  const lane = {
    target,
    orgId,
    jobType,
    runtimeImageDigest: pinned('runtimeImageDigest'),
    fontsetVersion: pinned('fontsetVersion'),
  };
  const checked = REQUIREMENT_NAMES.filter((name) => requires[name] != null);
  const sorted = (list: readonly string[]): string[] => [...new Set(list)].sort();
  const entries = checked.map((name) => [
    name,
    Array.isArray(requires[name]) ? sorted(requires[name]) : requires[name],
  ]);
  // Lanes with pins alone keep the ids under which they are stored.
  const isPlain = avoided.length === 0 && checked.every((name) => name in lane);
  const whole = isPlain
    ? lane
    : { ...lane, needs: { requires: Object.fromEntries(entries), avoidRunners: sorted(avoided) } };
  const id = hash('sha256', JSON.stringify(whole), 'base64url').slice(0, 22);
  return { id, ...whole };
}

function defaultSpec(jobType: string, executionId: string, stepId: string): string {
  if (jobType === 'video.compile') return JSON.stringify({ executionId, stepId, mode: 'Reencode' });
  if (jobType === 'remotion.workspace-session') {
    return JSON.stringify({ executionId, template: { name: 'default', version: '1' } });
  }
  return JSON.stringify({ executionId, stepId });
}

function bad(message: string): HttpError {
  return new HttpError(400, 'bad_request', message);
}

/** A text member of a body. @throws {HttpError} 400 */
export function textOf(body: JsonObject, name: string): string {
  const value = body[name];
  if (typeof value !== 'string' || value === '' || value.length > 256 || UNSTORABLE.test(value))
    throw bad(`${name} must be a text of 1 to 256 characters`);
  return value;
}

/** A member that is a list of texts. @throws {HttpError} 400 */
export function textsOf(body: JsonObject, name: string, most: number): string[] {
  const list = body[name];
  if (!Array.isArray(list) || list.length > most) throw bad(`${name} must be a list of at most ${most} texts`);
  const each = `each of ${name}`;
  return list.map((value: unknown) => textOf({ [each]: value }, each));
}

function wholeOf(body: JsonObject, name: string, otherwise: number, most: number): number {
  const value = body[name] ?? otherwise;
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0 || value > most) {
    throw bad(`${name} must be a whole number from 0 to ${most}`);
  }
  return value;
}

function priorityOf(body: JsonObject): number {
  const value = body['priority'] ?? 0;
  if (typeof value !== 'number' || !Number.isSafeInteger(value))
    throw bad('priority must be a whole number; higher goes first');
  return value;
}

function objectOf(body: JsonObject, name: string): JsonObject {
  const value = body[name] ?? {};
  if (!isJsonObject(value)) throw bad(`${name} must be an object`);
  return value;
}

function targetOf(body: JsonObject): Target {
  const target = body['target'];
  if (target === 'CloudPool' || target === 'OrgRunner') return target;
  throw bad('target must be CloudPool or OrgRunner');
}
