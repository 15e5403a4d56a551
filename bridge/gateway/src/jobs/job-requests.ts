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
  const purpose = textOf(body, 'purpose');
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
  const requires = objectOf(body, 'requires');
  const lane = laneOf(targetOf(body), textOf(body, 'orgId'), jobType, requires);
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
    maxOutputBytes: wholeOf(own, 'maxOutputBytes', OUTPUT_CAPS[jobType] ?? 4 * GIB, Number.MAX_SAFE_INTEGER),
    idleTimeoutSec: Math.max(1, wholeOf(own, 'idleTimeoutSec', DEFAULT_IDLE_TIMEOUT_SEC, MAX_SESSION_SEC)),
    isOneShot: limits.oneShotJobTypes.includes(jobType) ? 1 : 0,
    maxAttempts: limits.maxAttempts,
    createdAt: now,
    requires: JSON.stringify(requires),
    spec,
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

function laneOf(target: Target, orgId: string, jobType: string, requires: JsonObject): Lane {
  const pinned = (name: string): string | null => (typeof requires[name] === 'string' ? requires[name] : null);
  const lane = {
    target,
    orgId,
    jobType,
    runtimeImageDigest: pinned('runtimeImageDigest'),
    fontsetVersion: pinned('fontsetVersion'),
  };
  const id = hash('sha256', JSON.stringify(lane), 'base64url').slice(0, 22);
  return { id, ...lane };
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
