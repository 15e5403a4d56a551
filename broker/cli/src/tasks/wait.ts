/** `reelhost wait`. It only reads: it starts no host, and Ctrl-C leaves the jobs alone. */
import { asCommandError, withBroker } from '../client/broker-access.js';
import { codeOf, connect } from '../client/connection.js';
import { findJobs, singleJobIds } from '../client/job-ids.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { follow, interruptSignal } from './follow.js';
import { endOf, printEnd } from './job-end.js';

/** How long a host that is just starting may take. */
const HOST_WITHIN_MS = 10_000;

/** The options of `wait`. */
export interface WaitOptions extends PathOptions {
  /** Milliseconds. */
  readonly timeout?: number;
  readonly json?: boolean;
}

/** @returns 0 if all jobs succeeded, else 1; 130 after Ctrl-C */
export async function waitForJobs(words: readonly string[], options: WaitOptions): Promise<number> {
  const { ids, ends } = await withBroker(options, async (client) => {
    const jobs = await findJobs(client, words);
    const ids = singleJobIds(jobs);
    if (jobs.some(({ endedAt }) => endedAt === null)) return { ids };
    return { ids, ends: await Promise.all(ids.map(async (id) => endOf(id, await client.attach(id).outcome))) };
  });
  const asRecords = options.json === true || ids.length > 1;
  if (ends !== undefined) {
    for (const end of ends) printEnd(end, asRecords);
    return ends.every(({ state }) => state === 'done') ? ExitCode.done : ExitCode.unexpected;
  }
  const client = await connect(runningHost(options).socket, 'wait', { connectTimeoutMs: HOST_WITHIN_MS }).catch(refuse);
  try {
    const jobs = ids.map((id) => ({ handle: client.attach(id) }));
    return await follow(client, jobs, { asRecords, interrupt: interruptSignal(), timeoutMs: options.timeout });
  } catch (error) {
    throw asCommandError(error);
  } finally {
    await client.close();
  }
}

function refuse(cause: unknown): never {
  if (codeOf(cause) !== 'not_running') throw asCommandError(cause);
  throw new CommandError(ExitCode.notRunning, 'no host runs, so no job can finish; start it: reelhost up', { cause });
}
