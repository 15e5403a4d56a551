/** `reelhost cancel`: the end of what runs. */

import { dirname } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { removeChunks } from '@reelhost/daemon/kept-chunks';
import { sweepWorkFolders } from '@reelhost/daemon/local-run';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { readBridgeStatus } from '../client/bridge-status.js';
import { withBroker } from '../client/broker-access.js';
import { clearFleetOf } from '../client/cancelled-encode.js';
import { inspect } from '../client/connection.js';
import type { JobEntry } from '../client/history.js';
import { findJobs, shortId } from '../client/job-ids.js';
import { CANCEL_WITHIN_MS } from '../client/job-progress.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson } from '../terminal/terminal.js';

/** A bridge lists a session in its status file some time after it has opened it. */
const STATUS_LAG_MS = 500;

type Cancellation =
  | { readonly id: string; readonly text: string; readonly stopped: boolean }
  | { readonly refusal: string };

/** Ends what runs of each job, and what waits. An unknown id cancels nothing. */
export async function cancel(
  ids: readonly string[],
  options: PathOptions & { readonly json?: boolean },
): Promise<number> {
  let jobs: JobEntry[] | undefined;
  const ends = await withBroker(options, async (client, { stateDir }) => {
    // Kept if the broker changes: a job that is cancelled by then has not "ended already".
    jobs ??= await findJobs(client, ids);
    // Waiting jobs and dependents first, or they would start in a freed slot, or fail with their dependency.
    const rank = ({ state }: JobEntry): number => Number(state !== 'waiting');
    const order = jobs.toSorted((a, b) => rank(a) - rank(b) || Date.parse(b.createdAt) - Date.parse(a.createdAt));
    const begun = new Map(order.map((job) => [job, cancelJob(client, job, stateDir)]));
    const ended = await Promise.all(jobs.flatMap((job) => begun.get(job) ?? []));
    // A killed executor may have left the unfinished output of a local run.
    const { sessionsDir } = client.terms;
    if (sessionsDir !== undefined) await sweepWorkFolders(dirname(sessionsDir));
    return ended;
  });
  const refusals: string[] = [];
  for (const end of ends) {
    if ('refusal' in end) refusals.push(end.refusal);
    else if (options.json !== true) print(end.text);
    else printJson({ schema: 'reelhost.cancel/1', id: end.id, stopped: end.stopped }, ends.length > 1);
  }
  if (refusals.length > 0) throw new CommandError(ExitCode.usage, refusals.join('\n'));
  return ExitCode.done;
}

/** Also closes an idle session that no bridge holds. */
async function cancelJob(client: BrokerClient, job: JobEntry, stateDir: string): Promise<Cancellation> {
  const refused = (why: string): Cancellation => ({ refusal: `${shortId(job)} cannot be cancelled: ${why}` });
  if (job.endedAt !== null && job.from === 'local' && (await removeChunks(stateDir, job.id))) {
    await clearFleetOf(client, stateDir, job.id);
    return { id: job.id, stopped: true, text: `the kept chunks of ${shortId(job)} are removed` };
  }
  if (job.endedAt !== null) return refused(`it has ended already (${job.state})`);
  const live = job.ops.filter(({ state }) => state === 'running' || state === 'waiting');
  if (live.length === 0) {
    if (await isHeld(job, stateDir)) return refused('no op of it runs now');
    const { stopped } = await closeSession(client, job);
    return { id: job.id, stopped, text: `the session of ${shortId(job)} is closed, and its files are removed` };
  }
  try {
    const replies = await Promise.all(live.map((op) => client.cancel(op.id, { waitMs: CANCEL_WITHIN_MS })));
    const stopped = replies.every((reply) => reply.stopped !== false);
    if (stopped && job.from === 'local') await removeChunks(stateDir, job.id);
    if (job.from === 'local') await clearFleetOf(client, stateDir, job.id);
    const rest = job.from === 'gateway' ? '; the gateway decides how its job goes on' : '';
    return {
      id: job.id,
      stopped,
      text: `${shortId(job)} is cancelled${stopped ? '' : ', and its program still stops'}${rest}`,
    };
  } catch (error) {
    if (error instanceof BrokerError && error.code === 'cancel_rejected') return refused('it has just ended');
    throw error;
  }
}

async function isHeld({ id }: JobEntry, stateDir: string): Promise<boolean> {
  if ((await readBridgeStatus(stateDir)).alive) await wait(STATUS_LAG_MS);
  const { alive, jobs } = await readBridgeStatus(stateDir);
  return alive && jobs.some(({ jobId }) => jobId === id);
}

async function closeSession(client: BrokerClient, { ops }: JobEntry): Promise<{ readonly stopped: boolean }> {
  const { data } = await inspect(client, 'job', { id: ops[0]?.id });
  return client.closeSession(String(data.session_id));
}
