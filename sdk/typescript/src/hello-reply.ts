/**
 * Reads a connection's limits and features from `hello_ok`, whether or not the broker speaks `reelhost.1`, our
 * extension of Tay's protocol.
 */
import {
  type Envelope,
  EXTENSION,
  type JsonObject,
  type JsonValue,
  MAX_ERROR_BYTES,
  MAX_FRAME_BYTES,
  MAX_JOB_TIMEOUT_MS,
  MAX_OUTSTANDING_REQUESTS,
  MAX_RESULT_BYTES,
  MAX_TASKS_PER_MESSAGE,
} from '@reelhost/protocol';

/** What the broker has announced in its handshake, such as its version and limits. */
export interface ConnectionTerms {
  /** Whether this connection uses `reelhost.1`, the extension of Tay's protocol. */
  readonly extension: boolean;
  /** The broker's version, or undefined for other makers' brokers. */
  readonly brokerVersion: string | undefined;
  /** Grows with each start of a broker on this journal. */
  readonly generation: number | undefined;
  /** Identifies the journal. A different value means a different broker, which does not know the earlier jobs. */
  readonly instance: string | undefined;
  readonly maxFrameBytes: number;
  readonly maxResultBytes: number;
  readonly maxErrorBytes: number;
  /** How many requests may wait for their replies. */
  readonly maxOutstandingRequests: number;
  /** The maximum number of task keys in one message. */
  readonly maxTasksPerMessage: number;
  /** The longest timeout that a job may name. */
  readonly maxTimeoutMs?: number;
  /** Absolute path of the folder in which all session directories are. */
  readonly sessionsDir: string | undefined;
  /** Free space that an executor leaves on the disk of the sessions; 0 where the broker names none. */
  readonly hostReserveBytes: number;
  /** How much of a job's output the host keeps; undefined where it keeps none. */
  readonly maxOutputBytes?: number | undefined;
  /**
   * Whether the broker accepts an early report (`working: true`), which gives a job's outcome while some of the job's
   * work, such as a program, still runs.
   */
  readonly acceptsWorking?: boolean | undefined;
  /**
   * The ids of the executions in `hello.resume` whose reports the broker still wants. The executor stops the others.
   * Undefined for a broker without `reelhost.1`.
   */
  readonly wanted: ReadonlySet<string> | undefined;
}

function objectOf(value: JsonValue | undefined): JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : {};
}

function positive(value: JsonValue | undefined, otherwise: number): number {
  return typeof value === 'number' && value > 0 ? value : otherwise;
}

/** Reads `hello_ok`; a missing limit gets the default of Tay v1. */
export function readHelloOk(envelope: Envelope): ConnectionTerms {
  const extensions = envelope.value('extensions');
  const extension = Array.isArray(extensions) && extensions.includes(EXTENSION);
  const limits = objectOf(extension ? envelope.value('limits') : undefined);
  const broker = objectOf(extension ? envelope.value('broker') : undefined);
  const sessionsDir = envelope.value('sessions_dir');
  const resume = extension ? envelope.value('resume') : undefined;
  const wanted = (Array.isArray(resume) ? resume : [])
    .map(objectOf)
    .filter((entry) => entry['wanted'] === true && typeof entry['execution_id'] === 'string')
    .map((entry) => entry['execution_id'] as string);
  return {
    extension,
    brokerVersion: typeof broker['version'] === 'string' ? broker['version'] : undefined,
    generation: typeof broker['generation'] === 'number' ? broker['generation'] : undefined,
    instance: typeof broker['instance'] === 'string' ? broker['instance'] : undefined,
    maxFrameBytes: positive(limits['max_frame_bytes'], MAX_FRAME_BYTES),
    maxResultBytes: positive(limits['max_result_bytes'], MAX_RESULT_BYTES),
    maxErrorBytes: positive(limits['max_error_bytes'], MAX_ERROR_BYTES),
    maxOutstandingRequests: positive(limits['max_outstanding_requests'], MAX_OUTSTANDING_REQUESTS),
    maxTasksPerMessage: positive(limits['max_tasks_per_message'], MAX_TASKS_PER_MESSAGE),
    maxTimeoutMs: positive(limits['max_timeout_ms'], MAX_JOB_TIMEOUT_MS),
    sessionsDir: extension && typeof sessionsDir === 'string' ? sessionsDir : undefined,
    hostReserveBytes: positive(limits['host_reserve_bytes'], 0),
    maxOutputBytes: positive(limits['max_output_bytes'], 0) || undefined,
    acceptsWorking: (extension && envelope.value('accepts_working') === true) || undefined,
    wanted: extension ? new Set(wanted) : undefined,
  };
}

/** The terms before the first handshake, which assume a broker with the extension. */
export const IDLE_TERMS: ConnectionTerms = {
  extension: true,
  brokerVersion: undefined,
  generation: undefined,
  instance: undefined,
  maxFrameBytes: MAX_FRAME_BYTES,
  maxResultBytes: MAX_RESULT_BYTES,
  maxErrorBytes: MAX_ERROR_BYTES,
  maxOutstandingRequests: MAX_OUTSTANDING_REQUESTS,
  maxTasksPerMessage: MAX_TASKS_PER_MESSAGE,
  sessionsDir: undefined,
  hostReserveBytes: 0,
  wanted: new Set(),
};
