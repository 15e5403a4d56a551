/** Why a job has not started. */

import { formatDuration, formatMoment } from '../terminal/amounts.js';
import { withShortIds } from '../terminal/wait-reasons.js';
import { isFields, numberOf } from './json-fields.js';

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
