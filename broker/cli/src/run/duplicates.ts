/**
 * Finds an unfinished job with the same command. Such duplicates arise when a user retypes a command after a reboot,
 * although its first job resumes by itself.
 */
import { commandKey } from '@reelhost/daemon/encodes/chunk-notes';
import { jobsWithChunks } from '@reelhost/daemon/encodes/kept-chunks';
import { LOCAL_RUN_TASK, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import { LISTS, UNFINISHED } from '../client/jobs/job-filter.js';
import { printNotice } from '../terminal/terminal.js';
import { streamsOf } from './streams.js';
import { type Command, titleOf } from './submit.js';

/**
 * Only this many jobs of each state are compared, so that a loop that queues thousands of encodes takes linear time.
 */
const MAX_COMPARED_JOBS = 500;

/** Returns an unfinished job that has chunks for this command, so that retyping the command starts no second encode. */
export async function findDuplicateWithChunks(client: BrokerClient, command: Command): Promise<string | undefined> {
  for (const id of jobsWithChunks(requireStateDir(client), command)) {
    const job = await client.status(id).catch(() => undefined);
    if (job?.completedAt === null) return id;
  }
  return undefined;
}

/**
 * Warns if an unfinished job has the same command. The caller still submits a new job, because the input may have been
 * replaced since the earlier job began, and a job without chunks does not detect that.
 */
export async function warnOfDuplicate(client: BrokerClient, command: Command): Promise<void> {
  // With a pipe, the same command can process different data.
  if (Object.values(streamsOf(command.argv)).includes(true)) return;
  const [key, title] = [commandKey(command), titleOf(command.argv)];
  // Search the states in the order of a job's life, so that a job that starts meanwhile is still found.
  for (const state of UNFINISHED.flatMap((shown) => LISTS[shown])) {
    const query = { state, tasks: [LOCAL_RUN_TASK], topLevel: true, limit: MAX_COMPARED_JOBS };
    // Ignore a failed search, because the encode matters more than the warning.
    const page = await inspect(client, 'jobs', query).catch(() => undefined);
    for (const { id, title: itsTitle } of page?.data ?? []) {
      const order = itsTitle === title ? readLocalOrder(requireStateDir(client), id) : null;
      if (order === null || commandKey(order) !== key) continue;
      const advice = `if you need it only once, run: reelhost cancel ${id}`;
      return printNotice(
        `warning: job ${id.slice(0, 8)} is already doing this work, and this command repeats it; ${advice}`,
      );
    }
  }
}
