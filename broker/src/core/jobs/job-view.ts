/**
 * Serializes jobs and their errors for the wire. See Tay's local executor protocol v1, section 3.2, and
 * docs/reference/local-protocol.md.
 */

import { isWithin, quote } from '@reelhost/protocol';
import type { JobView } from '@reelhost/protocol/internal';
import { resultOf } from '../lookup.js';
import { isFinal, type Job, type JobError, lastAttempt } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { distinctUnits } from '../model/shares.js';
import { ENVELOPE_BYTES } from '../settings.js';
import type { Core } from '../state.js';
import { namesOf } from './job-contents.js';
import { outcomeErrorFor } from './ownership.js';

/** How deeply a result or the arguments of `execute` may nest. The message itself takes one of the 33 JSON levels. */
export const FIELD_LEVELS = 32;
/** How many JSON levels a job's arguments may have inside the `job` object of a reply. */
const JOB_ARGS_LEVELS = 31;
/** How many JSON levels the `details` of a job's error may have when that error is embedded in an `error` reply. */
const DETAILS_LEVELS = 30;
const MAX_PLAIN_ENTRIES = 10_000;

/** Whether a text of so many UTF-16 units may be too large for a frame of a connection without `reelhost.1`. */
export function isLarge(core: Core, units: number): boolean {
  return units * 3 > core.settings.maxFrameBytes - ENVELOPE_BYTES;
}

/**
 * Whether a valid JSON text, plus `growth` UTF-16 units, can be sent to Tay's own client. That client accepts 1 MiB,
 * and 10,000 entries in one array or object. After a larger message it drops its connection and all its work.
 */
export function fitsPlainClient(core: Core, text: string, maxLevels: number, growth = 0): boolean {
  return !isLarge(core, text.length + growth) && isWithin(text, maxLevels, MAX_PLAIN_ENTRIES);
}

/** Serializes members of a job view, each after a comma. Undefined members are left out. */
export function jobMembers(members: { [K in keyof JobView]?: JobView[K] | undefined }): string {
  const text = JSON.stringify(members);
  return text === '{}' ? '' : `,${text.slice(1, -1)}`;
}

/** Serializes a member whose value is JSON text already, and leaves that text unchanged. */
export function rawJobMember(name: keyof JobView, text: string): string {
  return `,"${name}":${text}`;
}

/** The `job` object for a peer. `full` includes the arguments, unless they are too large for the peer. */
export function jobText(core: Core, peer: Peer, job: Job, full: boolean): string {
  let args = '';
  if (full || !peer.extension) {
    const text = job.args ?? core.archive.readArgs(job);
    const fits = peer.extension ? isWithin(text, JOB_ARGS_LEVELS) : fitsPlainClient(core, text, JOB_ARGS_LEVELS);
    args = rawJobMember('args', fits ? text : 'null');
  }
  return viewText(job, args, peer.extension ? '' : ',"durability":"persistent"');
}

/**
 * Serializes a job for lists, with its op and title instead of its arguments, so that a person can see what ran, how
 * far it is and why it failed. `members` is the JSON text of additional members.
 */
export function jobSummary(core: Core, job: Job, members: string): string {
  const { op, title } = namesOf(core, job);
  return viewText(job, '', runFields(job) + members + jobMembers({ op: op || undefined, title: title || undefined }));
}

/** Serializes a job's creation and start times, suspension, progress, used units and failure reason as JSON members. */
export function runFields(job: Job): string {
  const { createdAt, startedAt, failure, suspension, lastUnits } = job;
  const text = jobMembers({
    created_at: createdAt,
    started_at: startedAt,
    used_units: job.completedAt === null ? undefined : lastUnits && distinctUnits(lastUnits),
    failure: failure ?? undefined,
    suspended_since: suspension?.since ?? undefined,
    suspended_ms: suspension?.ms || undefined,
  });
  return job.state === 'executing' && job.progress !== null
    ? text + rawJobMember('progress', job.progress.latest)
    : text;
}

export function needsFields(needs: Needs | null): string {
  if (needs === null) return '';
  const uses = Object.keys(needs.uses).length === 0 ? undefined : needs.uses;
  return jobMembers({ uses, exclusive: needs.exclusive || undefined });
}

function viewText(job: Job, args: string, more: string): string {
  const scheduledAt = job.state === 'executing' || isFinal(job.state) ? null : (job.dueAt ?? job.createdAt);
  const { task, queue, sessionId } = job.definition;
  let text = `{"id":"${job.id}"${rawJobMember('task', quote(task))}${args}`;
  text += jobMembers({ state: job.state, attempt: job.attempt, max_attempts: lastAttempt(job) });
  text +=
    rawJobMember('queue', quote(queue)) + jobMembers({ scheduled_at: scheduledAt, completed_at: job.completedAt });
  text += rawJobMember('errors', errorsText(job.error)) + more;
  if (sessionId !== null) text += rawJobMember('session_id', quote(sessionId));
  return `${text}}`;
}

/** Serializes `errors` as Tay's `{code, version}`, with the executor's own type, message and traceback added. */
function errorsText(error: JobError | null): string {
  if (error === null) return '[]';
  const { code, type, message, traceback } = error;
  return JSON.stringify([{ code, version: 1, type, message, traceback }]);
}

/** Serializes an error for the protocol extension `reelhost.1`: `{type, message, retryable, details?, traceback?}`. */
export function errorText(error: JobError): string {
  let text = `{"type":${JSON.stringify(error.type)},"message":${JSON.stringify(error.message)},"retryable":${error.retryable}`;
  if (error.details !== undefined) text += `,"details":${error.details}`;
  if (error.traceback !== undefined) text += `,"traceback":${JSON.stringify(error.traceback)}`;
  return `${text}}`;
}

/** Serializes a job's error for use inside a request's error. Details that would be nested too deeply are left out. */
export function nestedErrorText(error: JobError): string {
  if (error.details === undefined || isWithin(error.details, DETAILS_LEVELS)) return errorText(error);
  return errorText({ ...error, details: undefined });
}

/** The fields of `job_settled` after its request id. */
export function settledFields(core: Core, peer: Peer, job: Job): string {
  if (job.state === 'completed') return `,"job_id":"${job.id}","state":"completed","result":${resultOf(core, job)}`;
  const error = outcomeErrorFor(peer, job) ?? { type: job.state, message: '', retryable: false, code: 0 };
  return `,"job_id":"${job.id}","state":"${job.state}","error":${errorText(error)}`;
}
