/** Finds the jobs that have ended although their programs still run, for example to save their work. */
import { type Broker, inspect } from '../connect/connection.js';
import { findEntries, inBatches, type JobEntry } from './history.js';

/** Returns the ids of those `jobs` whose own work, or that of a step, holds a slot after the job's end. */
export async function stillStopping(client: Broker, jobs: readonly JobEntry[]): Promise<ReadonlySet<string>> {
  const ended = jobs.filter(({ state }) => state === 'cancelled' || state === 'failed').map(({ id }) => id);
  if (ended.length === 0) return new Set();
  const slots = (await inspect(client, 'stats')).data.held_slots?.filter(({ reason }) => reason === 'stopping') ?? [];
  const holders = (await inBatches(slots, ({ job_id }) => findEntries(client, job_id))).flat();
  const ids = new Set(holders.flatMap(({ id, root }) => [id, root]));
  return new Set(ended.filter((id) => ids.has(id)));
}
