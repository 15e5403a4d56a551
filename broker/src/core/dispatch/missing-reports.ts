/**
 * Explains why a job waits when another job has ended, but still occupies an executor without the protocol extension
 * `reelhost.1`. Tay's Python client sends no report after some errors of a task, and to the broker that looks like a
 * task that still runs. Only the host's owner can end such a wait, by restarting the executor. This file changes no
 * state.
 *
 * That client never reports a `BaseException` that is no `Exception`, an exception whose text cannot be encoded, or,
 * before Python 3.12, a synchronous task's `StopIteration`. Nor does it report a failed `async` task that is cancelled
 * while its report waits behind large requests.
 */
import type { WaitingView } from '@reelhost/protocol';
import type { Execution } from '../model/execution.js';
import { isFinal, type Job } from '../model/job.js';
import { serversOf } from '../sharing/servers.js';
import type { Core } from '../state.js';

/**
 * A suffix for a job's waiting message, which names the first unreported execution that blocks it. Empty if none does.
 */
export function missingReportText(core: Core, job: Job, { reason, jobs = [] }: WaitingView): string {
  const servers = reason === 'slot' ? serversOf(core, job).filter(({ extension }) => !extension) : [];
  for (const [id, { isLeftover, jobId }] of core.holds) {
    const execution = isLeftover ? core.executions.get(id) : undefined;
    if (execution === undefined || execution.extension) continue;
    if (jobs.includes(jobId) || servers.some((peer) => peer === execution.connection)) return unreported(execution);
  }
  // After a reconnect, Tay's client may refuse new jobs because its slots are taken by jobs that the broker no longer
  // tracks.
  const full = servers.find(({ refusingUntil, leaving }) => refusingUntil > core.now.mono && !leaving);
  if (full === undefined) return '';
  return `; executor ${full.name ?? full.runtimeId} refuses jobs; if that lasts, a restart of that executor frees its slots`;
}

function unreported({ job, terms, runtimeId }: Execution): string {
  const what = `${isFinal(job.state) ? '' : 'an attempt of '}job ${job.id}`;
  const held = terms.needs === null ? 'slot' : 'slot and resources';
  return `; ${what} has ended without a report from executor ${terms.name ?? runtimeId}; if none comes, a restart of that executor frees its ${held}`;
}
