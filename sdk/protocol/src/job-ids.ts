/**
 * Derives job ids, so that a repeated request names the same job. Each id is the first 16 bytes of a SHA-256 hash, in
 * lower-case hex.
 */

/** node:crypto is loaded on first use, because it loads slowly and a read-only client never needs it. */
let crypto: typeof import('node:crypto') | undefined;

const ALL_ZERO = '0'.repeat(32);

function shortHash(text: string): string {
  crypto ??= process.getBuiltinModule('node:crypto');
  const id = crypto.hash('sha256', text).slice(0, 32);
  return id === ALL_ZERO ? `${'0'.repeat(31)}1` : id;
}

/** Derives the job id from a `submission_id` alone. The job's task and queue do not affect it. */
export function submissionJobId(submissionId: string): string {
  return shortHash(`tay-submission-v1:${submissionId}`);
}

/** The job id of one firing of a schedule; `dueMs` is the due time in UTC milliseconds. */
export function occurrenceJobId(scheduleId: string, dueMs: number): string {
  return shortHash(`tay-schedule-occurrence-v1:${scheduleId}:${dueMs}`);
}

/** Whether a text is a job id: 32 lower-case hex digits, not all zero. */
export function isJobId(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value) && value !== ALL_ZERO;
}

const PARTS = 'part-of:';

/**
 * Returns the name of the queue for a job's parts. The parts wait at that job's queue position, so that work which has
 * started ends before later work.
 */
export function partsQueue(jobId: string): string {
  return `${PARTS}${jobId}`;
}

/** The id of the job whose parts are in this queue; undefined for any other queue. */
export function wholeOfQueue(queue: string): string | undefined {
  return queue.startsWith(PARTS) ? queue.slice(PARTS.length) : undefined;
}
