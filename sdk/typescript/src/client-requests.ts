/** Declares a client's `enqueue` and `schedule` requests, and converts them to their fields on the wire. */

import { MAX_JOB_TIMEOUT_MS_EXTENSION, type MessageFields, RawJson } from '@reelhost/protocol';
import { type JobLabels, labelsOf } from '@reelhost/protocol/internal';
import { type JsonInput, jsonTextOf } from './core/json-text.js';
import { BrokerError } from './errors.js';

/** Options of jobs and schedules that need a reelhost broker. */
export interface JobTerms extends JobLabels {
  /** A job with a higher priority runs first. The default is 0. */
  readonly priority?: number | undefined;
  /** Resources of the host to hold while the job runs: `['gpu']`, or counts such as `{ cpu: 4 }`. */
  readonly uses?: readonly string[] | Readonly<Record<string, number>> | undefined;
  /** Takes the whole host: no other job runs meanwhile. */
  readonly exclusive?: boolean | undefined;
  /** The absolute directory to which relative paths in `args` refer. A command task runs there. */
  readonly cwd?: string | undefined;
  /** The umask of a command task's program; default: its executor's. */
  readonly umask?: number | undefined;
}

/** A job to enqueue. */
export interface EnqueueRequest extends JobTerms {
  /**
   * The ids of the jobs that must succeed first. This job's handler receives their results. If one of them fails, this
   * job ends as `dependency_failed`.
   */
  readonly after?: readonly string[] | undefined;
  /**
   * Lets a cleanup job run after a failure. With `always` it runs once all jobs of `after` have ended. With `failure`
   * it runs only if one of them has failed or was cancelled, and otherwise completes with `{ skipped: true }`.
   */
  readonly runIf?: 'success' | 'failure' | 'always' | undefined;
  /**
   * The id of a running job, of which the new job becomes a step. A handler passes its `job.jobId`. When the parent
   * runs again, `enqueue` returns the job that has already succeeded under the same `step`.
   */
  readonly parent?: string | undefined;
  /** The step's name. One attempt of `parent` can use a name once. */
  readonly step?: string | undefined;
  /**
   * A digest of whatever defines a step's work besides `task` and `args`. The broker replays the step only if all three
   * are unchanged.
   */
  readonly fingerprint?: string | undefined;
  readonly task: string;
  /** The job's arguments, as an object or as JSON text. JSON text reaches the executor byte for byte. */
  readonly args: JsonInput | RawJson;
  /** The session the job belongs to. */
  readonly sessionId?: string | undefined;
  /** The job's id, as 32 lower-case hex digits. It cannot be combined with `submissionId`. */
  readonly id?: string | undefined;
  /** A name from which the job id is derived. */
  readonly submissionId?: string | undefined;
  readonly delayMs?: number | undefined;
  /** The earliest time at which the job runs, in UTC milliseconds. It cannot be combined with `delayMs`. */
  readonly runAt?: number | undefined;
  /** How often the job runs again after a failure. Default: `retries` of its `[[task]]`, or else 0. */
  readonly retries?: number | undefined;
  /** How long one run may take, or `Infinity`. The broker's default of 30 s is too short for most media work. */
  readonly timeoutMs?: number | undefined;
  readonly queue?: string | undefined;
  /**
   * Secret values by name. When the job starts, the broker replaces each string `reelhost-secret:<name>` in `args` with
   * its secret. It keeps secrets only in memory.
   */
  readonly secrets?: Readonly<Record<string, string>> | undefined;
}

/** A schedule with either `cron` or `everyMs`. */
export interface ScheduleRequest extends JobTerms {
  readonly task: string;
  readonly args?: JsonInput | RawJson | undefined;
  /** Five fields: minute, hour, day, month, weekday. */
  readonly cron?: string | undefined;
  readonly everyMs?: number | undefined;
  /** An IANA name such as `Europe/Berlin`, `UTC`, `Z`, `±HH` or `±HH:MM`; only with `cron`. */
  readonly timezone?: string | undefined;
  readonly overlap?: 'allow' | 'skip' | 'queue' | undefined;
  readonly catchUp?: 'latest' | 'all' | undefined;
  readonly delayMs?: number | undefined;
  /**
   * When the schedule starts, in UTC milliseconds. An interval first fires at this time, and a cron expression at its
   * next match. It cannot be combined with `delayMs`.
   */
  readonly startAt?: number | undefined;
  /** Keeps the time of the next firing, if this schedule replaces one with the same interval or cron times. */
  readonly keepTimes?: boolean | undefined;
  readonly declarationId?: string | undefined;
  readonly retries?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly queue?: string | undefined;
}

/** Whether a request has an option that a plain Tay broker lacks. */
export function hasTerms(request: JobTerms): boolean {
  return Object.values(termFields(request)).some((value) => value !== undefined);
}

/**
 * Returns the options that need a `reelhost.1` broker. It omits default values, so that a request with only defaults
 * works with any broker.
 */
function termFields(request: Omit<EnqueueRequest, 'task' | 'args'>): MessageFields {
  const { priority, after, runIf, uses, exclusive, cwd, umask, parent, step, fingerprint } = request;
  return {
    priority: priority === 0 ? undefined : priority,
    after: after?.length === 0 ? undefined : after,
    run_if: runIf === 'success' ? undefined : runIf,
    uses: Object.keys(uses ?? {}).length === 0 ? undefined : uses,
    exclusive: exclusive === false ? undefined : exclusive,
    cwd,
    umask,
    ...labelsOf(request),
    parent,
    step,
    fingerprint,
  };
}

function finite(timeoutMs: number | undefined): number | undefined {
  return timeoutMs === Number.POSITIVE_INFINITY ? MAX_JOB_TIMEOUT_MS_EXTENSION : timeoutMs;
}

function rawArgs(args: JsonInput | RawJson): RawJson {
  if (args instanceof RawJson) return args;
  const written = jsonTextOf(args);
  if ('fault' in written) throw new BrokerError('invalid_enqueue', `args cannot be sent: ${written.fault}`);
  return RawJson.trusted(written.text);
}

/** The fields of `enqueue`. `id` is undefined for a request with a submission id. */
export function enqueueFields(request: EnqueueRequest, id: string | undefined, extension: boolean): MessageFields {
  const { task, sessionId, secrets, submissionId, delayMs, runAt, retries, timeoutMs, queue } = request;
  const options = {
    id,
    submission_id: submissionId,
    delay_ms: delayMs,
    run_at: runAt,
    retries,
    timeout_ms: finite(timeoutMs),
    queue,
    ...termFields(request),
  };
  const fields: MessageFields = { task, args: rawArgs(request.args), options };
  return extension ? { ...fields, session_id: sessionId, watch: true, secrets } : fields;
}

/** The fields of `schedule`. */
export function scheduleFields(request: ScheduleRequest): MessageFields {
  const { task, args, cron, everyMs, timezone, overlap, catchUp, delayMs, startAt, declarationId } = request;
  const { retries, timeoutMs, queue } = request;
  return {
    task,
    args: rawArgs(args ?? {}),
    cron,
    every: everyMs === undefined ? undefined : { seconds: everyMs / 1000 },
    timezone,
    overlap,
    catch_up: catchUp,
    delay: delayMs === undefined ? undefined : delayMs / 1000,
    start_at: startAt,
    keep_times: request.keepTimes,
    declaration_id: declarationId,
    options: { retries, timeout_ms: finite(timeoutMs), queue, ...termFields(request) },
  };
}

/** The key of the client's method for `run_schedule`, which only reelhost's own packages use. */
export const RUN_SCHEDULE: unique symbol = Symbol.for('reelhost.sdk.runSchedule');
