/**
 * Recognises a misspelt queue. A queue needs no declaration, so it is known if it is the default one, or if `[queues]`,
 * a pause, a schedule or a stored job names it.
 */
import { readOwnedSettings } from '@reelhost/daemon/fs/settings-file';
import { readHostFile } from '@reelhost/daemon/host/host-files';
import { nearest } from '@reelhost/daemon/nearest';
import { readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import type { HostPaths } from '../../config/paths.js';
import { asMeant } from '../../config/typed-text.js';
import { fieldsOf, textOf } from '../../core/json-fields.js';
import { DEFAULT_QUEUE } from '../../core/queue-name.js';
import { usage } from '../../exit-codes.js';
import { type Broker, inspect, inspectPages } from '../connect/connection.js';
import { newestUntitledJobs } from './history.js';

/** How many of the newest jobs are searched for a queue to suggest. */
const JOBS_FOR_ADVICE = 500;

/** @throws CommandError usage if one of a filter's queues is unknown */
export async function requireQueues(client: Broker, host: HostPaths, queues: readonly string[] = []): Promise<void> {
  if (queues.length === 0) return;
  // Ask the broker for the pauses too, because a member of a shared socket cannot read their files.
  const { pauses = [] } = (await inspect(client, 'stats')).data;
  const paused = pauses.filter(({ kind }) => kind === 'queue').map(({ name }) => name);
  const problem = await unknownQueueProblem(client, queues, [...(await declaredQueues(host)), ...paused]);
  if (problem !== undefined) throw usage(problem);
}

/** Lists the queues that are known without the journal. The configuration in force may differ from its file. */
export async function declaredQueues({ stateDir, config }: HostPaths): Promise<string[]> {
  const { parse } = await import('smol-toml');
  const paused = readNamedPauses(stateDir).filter(({ kind }) => kind === 'queue');
  return [
    DEFAULT_QUEUE,
    ...paused.map(({ name }) => name),
    ...queuesIn(() => JSON.parse(readHostFile(stateDir, 'brokerPolicy'))),
    ...queuesIn(() => parse(asMeant(readOwnedSettings(config)))),
  ];
}

/** Lists the keys of a file's table `queues`. A file that is missing or invalid names no queue. */
function queuesIn(read: () => unknown): string[] {
  try {
    return Object.keys(fieldsOf(fieldsOf(read())['queues']));
  } catch {
    return [];
  }
}

/**
 * Describes the first of `queues` that is unknown.
 * @param client undefined if there is no journal yet
 */
export async function unknownQueueProblem(
  client: Broker | undefined,
  queues: readonly string[],
  declared: readonly string[],
): Promise<string | undefined> {
  for (const name of queues) {
    if (declared.includes(name) || (client && (await hasJobs(client, name)))) continue;
    const known = [...new Set([...declared, ...(client ? await recentQueues(client) : [])])];
    if (known.includes(name)) continue;
    const meant = nearest(name, known) ?? nearest(name.toLowerCase(), known);
    const advice = meant === undefined ? '' : `; did you mean ${meant}?`;
    return `no job has the queue "${name}", and [queues] does not name it${advice}`;
  }
  return undefined;
}

/** A broker of 0.16.0 ignores the filter `queue`, and then lists all its jobs. */
async function hasJobs(client: Broker, queue: string): Promise<boolean> {
  for await (const page of newestUntitledJobs(client, () => 1, { queue }))
    if (page.some((job) => job.queue === queue)) return true;
  return false;
}

/** The queues of the schedules and of the newest jobs. */
async function recentQueues(client: Broker): Promise<string[]> {
  const { data: jobs } = await inspect(client, 'jobs', { limit: JOBS_FOR_ADVICE, topLevel: true });
  const queues = jobs.map(({ queue }) => queue);
  for await (const page of inspectPages(client, 'schedules'))
    for (const { cancelled_at: cancelledAt, options } of page) {
      const queue = textOf(fieldsOf(options)['queue']);
      if (cancelledAt === null && queue !== null) queues.push(queue);
    }
  return queues;
}
