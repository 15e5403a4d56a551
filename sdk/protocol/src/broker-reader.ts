/**
 * Reads the messages of a broker for clients and executors. It checks the fields that clients rely on and ignores
 * unknown ones. For an unknown type it returns undefined, and the caller ignores the message.
 */

import type { BrokerMessage, DependencyView, Execute, JobError, WireError } from './broker-messages.js';
import type { Envelope } from './envelope.js';
import { readProgress } from './extension-requests.js';
import type { ResourceCounts, ResourceUnits } from './host-policy.js';
import { readCpuPriority } from './host-policy.js';
import { type JsonObject, type JsonValue, RAW_NULL, RawJson } from './json/raw.js';

/** A message of the broker lacks a required field. */
export class ProtocolViolation extends Error {
  override readonly name = 'ProtocolViolation';
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function text(envelope: Envelope, name: string): string {
  const value = envelope.value(name);
  if (typeof value !== 'string') throw new ProtocolViolation(`${envelope.type}: ${name} is not a string`);
  return value;
}

function whole(envelope: Envelope, name: string): number {
  const value = envelope.value(name);
  if (typeof value !== 'number') throw new ProtocolViolation(`${envelope.type}: ${name} is not a number`);
  return value;
}

function rawOf(envelope: Envelope, name: string): RawJson {
  const value = envelope.raw(name);
  return value === undefined ? RAW_NULL : RawJson.trusted(value);
}

/** Reads the error of a job. Missing fields get defaults. */
export function readJobError(value: JsonValue | undefined): JobError {
  const error = isObject(value) ? value : {};
  const message = typeof error['message'] === 'string' ? error['message'] : '';
  return {
    type: typeof error['type'] === 'string' && error['type'] !== '' ? error['type'] : 'task_failed',
    message,
    retryable: error['retryable'] === true,
    ...(isObject(error['details']) ? { details: RawJson.trusted(JSON.stringify(error['details'])) } : {}),
    ...(typeof error['traceback'] === 'string' ? { traceback: error['traceback'] } : {}),
  };
}

/** Reads the `error` object of an `error` message. */
export function readWireError(envelope: Envelope): WireError {
  const value = envelope.value('error');
  const error = isObject(value) ? value : {};
  return {
    code: typeof error['code'] === 'string' ? error['code'] : 'unknown_error',
    ...(typeof error['message'] === 'string' ? { message: error['message'] } : {}),
    ...(typeof error['reason'] === 'string' ? { reason: error['reason'] } : {}),
    ...(isObject(error['error']) ? { error: readJobError(error['error']) } : {}),
  };
}

function readDependency(value: JsonValue): DependencyView {
  const { job_id, state, failed, skipped, started, foreign, result_json, error } = isObject(value)
    ? value
    : ({} as JsonObject);
  if (typeof job_id !== 'string') throw new ProtocolViolation('execute: an entry of after has no job_id');
  return {
    job_id,
    state: state === 'completed' || state === 'cancelled' ? state : 'discarded',
    failed: failed === true,
    ...(skipped === true && { skipped }),
    ...(started === false && { started }),
    ...(typeof foreign === 'string' && { foreign: foreign as NonNullable<DependencyView['foreign']> }),
    ...(typeof result_json === 'string' && { result_json }),
    ...(isObject(error) && { error: readJobError(error) }),
  };
}

/** The messages that a broker pushes without a request. All other messages are replies or errors. */
export type Push = Extract<
  BrokerMessage,
  { type: 'execute' | 'cancel_execution' | 'ping' | 'job_settled' | 'job_progress' | 'registry_changed' | 'jobs_ended' }
>;

/** Reads a push. Undefined for a reply. @throws ProtocolViolation */
export function readPush(envelope: Envelope): Push | undefined {
  const request_id = envelope.requestId;
  switch (envelope.type as Push['type']) {
    case 'execute': {
      const attempt = envelope.value('attempt');
      const queue = envelope.value('queue');
      const cwd = envelope.value('cwd');
      const umask = envelope.value('umask');
      const uses = envelope.value('uses');
      const units = envelope.value('units');
      const cards = envelope.value('cards');
      const after = envelope.value('after');
      const stepRules = envelope.value('step_rules');
      const sessionId = envelope.value('session_id');
      const priority = envelope.value('priority');
      return {
        type: 'execute',
        request_id,
        reservation_id: text(envelope, 'reservation_id'),
        execution_id: text(envelope, 'execution_id'),
        job_id: text(envelope, 'job_id'),
        task: text(envelope, 'task'),
        args: rawOf(envelope, 'args'),
        timeout_ms: whole(envelope, envelope.raw('full_timeout_ms') === undefined ? 'timeout_ms' : 'full_timeout_ms'),
        ...(typeof attempt === 'number' ? { attempt } : {}),
        ...(typeof queue === 'string' ? { queue } : {}),
        ...(typeof sessionId === 'string' ? { session_id: sessionId } : {}),
        ...(typeof priority === 'number' ? { priority } : {}),
        ...(typeof cwd === 'string' ? { cwd } : {}),
        ...(typeof umask === 'number' ? { umask } : {}),
        ...(isObject(uses) ? { uses: uses as ResourceCounts } : {}),
        ...(isObject(units) ? { units: units as ResourceUnits } : {}),
        ...(cards === 'found' || cards === 'declared' ? { cards } : {}),
        ...(Array.isArray(after) ? { after: after.map(readDependency) } : {}),
        ...(envelope.value('exclusive') === true ? { exclusive: true } : {}),
        ...(envelope.value('foreign') === true ? { foreign: true } : {}),
        ...(envelope.value('timeout_enforced') === true ? { timeout_enforced: true } : {}),
        ...(envelope.value('may_pin') === true ? { may_pin: true } : {}),
        ...(isObject(stepRules) ? { step_rules: readStepRules(stepRules) } : {}),
      };
    }
    case 'cancel_execution': {
      const given = envelope.value('reason');
      const reason = (['cancel', 'timeout', 'session_closed'] as const).find((name) => name === given);
      return {
        type: 'cancel_execution',
        request_id,
        reservation_id: text(envelope, 'reservation_id'),
        execution_id: text(envelope, 'execution_id'),
        ...(reason === undefined ? {} : { reason }),
        ...(envelope.value('kill') === true ? { kill: true } : {}),
      };
    }
    case 'ping':
      return { type: 'ping', request_id, ping_id: text(envelope, 'ping_id') };
    case 'job_settled': {
      const job_id = text(envelope, 'job_id');
      const state = text(envelope, 'state');
      if (state === 'completed') {
        return { type: 'job_settled', request_id, job_id, state, result: rawOf(envelope, 'result') };
      }
      const error = readJobError(envelope.value('error'));
      return { type: 'job_settled', request_id, job_id, state: state === 'cancelled' ? state : 'discarded', error };
    }
    case 'job_progress': {
      const progress = readProgress(envelope.value('progress'));
      if (typeof progress === 'string') throw new ProtocolViolation(`job_progress: ${progress}`);
      return { type: 'job_progress', request_id, job_id: text(envelope, 'job_id'), progress };
    }
    case 'jobs_ended': {
      const ids = (name: string): string[] => [envelope.value(name) ?? []].flat().map(String);
      const count = (name: string): number => Number(envelope.value(name) ?? 0);
      const counts = { done: count('done'), failed: count('failed'), cancelled: count('cancelled') };
      const optional = (name: string): number | undefined =>
        envelope.value(name) === undefined ? undefined : count(name);
      return {
        type: 'jobs_ended',
        request_id,
        ...counts,
        job_ids: ids('job_ids'),
        session_ids: ids('session_ids'),
        skipped: optional('skipped'),
        last_ended_at: optional('last_ended_at'),
      };
    }
    case 'registry_changed': {
      const runtimes = envelope.value('runtimes');
      if (!Array.isArray(runtimes)) throw new ProtocolViolation('registry_changed: runtimes is not an array');
      return {
        type: 'registry_changed',
        request_id,
        runtimes: runtimes as never,
        space: envelope.value('space') as never,
      };
    }
  }
  return undefined;
}

function readStepRules(rules: Readonly<Record<string, unknown>>): NonNullable<Execute['step_rules']> {
  const { max_output_bytes: bytes, ignore_pause: ignoresPause, cpu_priority: priority } = rules;
  return {
    max_output_bytes: typeof bytes === 'number' && bytes > 0 ? bytes : undefined,
    ignore_pause: ignoresPause === true || undefined,
    cpu_priority: readCpuPriority(priority),
    ...(rules['session_flushed'] === true && { session_flushed: true }),
    ...(typeof rules['stable_id'] === 'string' && { stable_id: rules['stable_id'] }),
    ...(Array.isArray(rules['owners']) && { owners: rules['owners'].filter(isStepOwner) }),
  };
}

function isStepOwner(value: JsonValue): value is { pid: number; unless: string } {
  const { pid, unless } = isObject(value) ? value : {};
  return Number.isSafeInteger(pid) && Number(pid) > 0 && typeof unless === 'string';
}
