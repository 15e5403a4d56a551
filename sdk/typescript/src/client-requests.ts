/** The requests of a client in the SDK's names, and their fields on the wire. */
import { type JsonObject, type MessageFields, RawJson } from '@reelhost/protocol';
import { jsonTextOf } from './core/json-text.js';
import { BrokerError } from './errors.js';

/** A job to enqueue. */
export interface EnqueueRequest {
  readonly task: string;
  /** An object, or its JSON text. The text arrives byte for byte. */
  readonly args: JsonObject | RawJson;
  /** The session the job belongs to. */
  readonly sessionId?: string | undefined;
  /** 32 lower-case hex digits; not together with `submissionId`. */
  readonly id?: string | undefined;
  /** A name from which the job id is derived. */
  readonly submissionId?: string | undefined;
  readonly delayMs?: number | undefined;
  /** UTC milliseconds; not together with `delayMs`. */
  readonly runAt?: number | undefined;
  /** Further runs after a failure; default 0. */
  readonly retries?: number | undefined;
  /** How long one run may take. The broker's default of 30 s is too short for most media work. */
  readonly timeoutMs?: number | undefined;
  readonly queue?: string | undefined;
  /**
   * The broker replaces strings `reelhost-secret:<name>` in the arguments when the job starts. It never stores secrets.
   */
  readonly secrets?: Readonly<Record<string, string>> | undefined;
}

/** A schedule with either `cron` or `everyMs`. */
export interface ScheduleRequest {
  readonly task: string;
  readonly args?: JsonObject | RawJson | undefined;
  /** Five fields: minute, hour, day, month, weekday. */
  readonly cron?: string | undefined;
  readonly everyMs?: number | undefined;
  /** `UTC`, `Z`, `±HH` or `±HH:MM`; only with `cron`. */
  readonly timezone?: string | undefined;
  readonly overlap?: 'allow' | 'skip' | 'queue' | undefined;
  readonly catchUp?: 'latest' | 'all' | undefined;
  readonly delayMs?: number | undefined;
  /** UTC milliseconds; not together with `delayMs`. */
  readonly startAt?: number | undefined;
  readonly declarationId?: string | undefined;
  readonly retries?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly queue?: string | undefined;
}

function rawArgs(args: JsonObject | RawJson): RawJson {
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
    timeout_ms: timeoutMs,
    queue,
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
    declaration_id: declarationId,
    options: { retries, timeout_ms: timeoutMs, queue },
  };
}
