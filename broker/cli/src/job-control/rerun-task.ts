/**
 * Reads the arguments, variables and input that `rerun` copies from a task's job, as opposed to a queued command. It
 * refuses the rerun if the journal and the job's order no longer hold all of them.
 */

import { hasCommandOrder, orderFile, readOrderedEnvironment } from '@reelhost/daemon/commands/command-order';
import { type JobView, shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient, EnqueueRequest } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { OWN_SUBMITTERS } from '../client/jobs/job-filter.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { stdinFrom } from '../submit/job-stdin.js';
import { type Order, openOrders } from '../submit/order-writer.js';

export interface Repetition {
  readonly terms: Pick<EnqueueRequest, 'args' | 'retries' | 'cwd' | 'umask'>;
  readonly order: Order | undefined;
  /** Notes for the user about what differs from the first run. */
  readonly notes: readonly string[];
}

/** @throws CommandError usage */
export async function repeatTask(client: BrokerClient, job: JobView, hasChanges: boolean): Promise<Repetition> {
  const stateDir = requireStateDir(client);
  const refusal = (why: string): CommandError =>
    new CommandError(
      ExitCode.usage,
      `${why}; use "reelhost retry" if it failed, or else "reelhost submit ${shellWord(job.task)}"`,
    );
  // Refuse a job that the owner's CLI did not submit. It may have come with secrets, which the broker does not keep.
  if (!OWN_SUBMITTERS.includes(job.submitter ?? '') || job.foreign !== undefined)
    throw refusal('it comes from a program, another user or an earlier release');
  if (hasChanges) throw refusal('--env and --stdin change only a queued command');
  // Copy the arguments as text, because parsing would turn `1.10` into `1.1`, and round a long id.
  const args = await client.argsOf(job.id);
  if (args === undefined) throw refusal('its arguments cannot be copied exactly');
  const terms = { args, cwd: job.cwd, umask: job.umask };
  if (!hasCommandOrder(job.id)) return { terms, order: undefined, notes: [] };
  openOrders(stateDir);
  const kept = readOrderedEnvironment(stateDir, job.id);
  if (kept === null) throw refusal('variables and input are not kept after a success');
  const { inherited, named, templates, hasStdin } = kept;
  const stdin = hasStdin === true ? stdinFrom(orderFile(stateDir, job.id, 'stdin')) : undefined;
  return { terms, order: { environment: { inherited, named, templates }, stdin }, notes: [] };
}
