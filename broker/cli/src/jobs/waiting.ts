/** Why a job has not started. */
import { isFields, numberOf } from '../status/json-fields.js';
import { formatDuration, formatMoment } from '../terminal/amounts.js';

export interface Waiting {
  /** The broker's code, such as `resource` or `dependency`; `no_host` while no host runs. */
  readonly reason: string;
  /** Completes "waiting for". */
  readonly message: string;
  /** RFC 3339, if the job waits for a time. */
  readonly until: string | null;
}

/** Reads the `waiting` of an inspected job, and keeps its further fields. */
export function waitingOf(value: unknown): Waiting | undefined {
  if (!isFields(value)) return undefined;
  const at = numberOf(value['until']);
  const until = at === null ? null : new Date(at).toJSON();
  return { ...value, reason: String(value['reason']), message: String(value['message']), until };
}

/** "waiting for resource gpu, held by job 1a2b3c4d". Times are local. */
export function waitText({ reason, message, until }: Waiting): string {
  if (until === null) return `waiting for ${withShortIds(message)}`;
  const when = `until ${formatMoment(new Date(until))} (${formatDuration(Date.parse(until) - Date.now())})`;
  return reason === 'retry' ? `waiting ${when} for its next attempt` : `waiting ${when}`;
}

/** The broker names other jobs by their whole id, which leaves a line no room for the cause. */
export function withShortIds(message: string): string {
  return message.replace(/(jobs? |, )([0-9a-f]{8})[0-9a-f]{24}\b/g, '$1$2');
}

/** Reasons that differ only in counts and job ids are told once. */
export function withoutFigures(message: string): string {
  return message.replace(/\b(?:\d{1,9}|[0-9a-f]{32})\b/g, '');
}
