/** Why a job has not started. */

import { formatDuration, formatMoment } from '../../terminal/amounts.js';
import { type NamedIdFormat, withShortIds } from '../../terminal/wait-reasons.js';

export interface Waiting {
  /** The broker's code, such as `resource` or `dependency`; `no_host` while no host runs. */
  readonly reason: string;
  /** What the job waits for, as a phrase that follows "waiting for". */
  readonly message: string;
  /** The time that the job waits for, in RFC 3339. Null if it waits for something else. */
  readonly until: string | null;
}

/** Describes a wait, as in "waiting for resource gpu, held by job 1a2b3c4d". Times are local. */
export function waitText({ reason, message, until }: Waiting, formatId?: NamedIdFormat): string {
  if (until === null) return `waiting for ${withShortIds(message, formatId)}`;
  const when = `until ${formatMoment(new Date(until))} (${formatDuration(Date.parse(until) - Date.now())})`;
  return reason === 'retry' ? `waiting ${when} for its next attempt` : `waiting ${when}`;
}
