/** Finds the lines of one job in the host's log. */

import { withoutDashes } from '../client/jobs/job-ids.js';
import { readHostLog } from '../client/state-dir/host-log.js';
import { readLine } from '../client/state-dir/log-line.js';
import type { LoggedEvent } from '../core/log-format.js';

/** The fields in which a log line names a job: by the gateway's id, the broker's id, or the session's id. */
const IDS = ['jobId', 'localId', 'sessionId'];
const OWN_EVENTS = ['job.log', 'output'];
const INTERRUPTED = 'job.interrupted';

/** Whether a log line is about this job. `id` may be the beginning of an id. */
export function namesJob(event: LoggedEvent, id: string): boolean {
  if (event.event === 'output' && String(event['msg']).includes(id)) return true;
  return IDS.some((key) => withoutDashes(String(event[key] ?? '')).startsWith(withoutDashes(id)));
}

/**
 * Returns the job's events from all attempts, oldest first. By default these are the lines that the job itself logged.
 */
export async function readJobLog(
  stateDir: string,
  id: string,
  names: readonly string[] = OWN_EVENTS,
): Promise<LoggedEvent[]> {
  const events: LoggedEvent[] = [];
  for await (const line of readHostLog(stateDir)) {
    if (!line?.includes(id)) continue;
    const event = readLine(line);
    if (names.includes(event.event) && namesJob(event, id)) events.push(event);
  }
  return events;
}

/** The job's own lines, and how many of its runs the broker has logged as interrupted. */
export async function readJobRecord(
  stateDir: string,
  id: string,
): Promise<{ readonly lines: LoggedEvent[]; readonly interruptions: number }> {
  const events = await readJobLog(stateDir, id, [...OWN_EVENTS, INTERRUPTED]);
  const lines = events.filter(({ event }) => event !== INTERRUPTED);
  return { lines, interruptions: events.length - lines.length };
}
