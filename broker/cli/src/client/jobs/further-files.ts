/** Warns that a filter cannot select the files of a watch that have no job yet. */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { DEFAULT_QUEUE } from '../../core/queue-name.js';
import { count } from '../../terminal/amounts.js';
import { plain } from '../../terminal/terminal.js';
import type { AskedHost } from '../connect/broker-access.js';
import type { Broker } from '../connect/connection.js';
import { readWatches } from '../state-dir/watch-status.js';
import type { JobFilter } from './job-filter.js';
import { taskKeys } from './task-names.js';

/** Returns a notice for each watch whose later jobs may match the filter. Their names are not known here. */
export async function furtherFilesNotices(client: Broker, filter: JobFilter, host: AskedHost): Promise<string[]> {
  if (filter.states?.includes('waiting') === false || filter.queues?.includes(DEFAULT_QUEUE) === false) return [];
  const watches = readWatches(stateDirOf(client.terms) ?? host.stateDir).filter(({ further }) => further > 0);
  const tasks = watches.length > 0 && filter.tasks ? await taskKeys(client, filter.tasks, host.runs) : undefined;
  return watches
    .filter(({ task }) => tasks?.includes(task) !== false)
    .map(({ folder, further }) => {
      const files = count(further, 'further file');
      return `the watch of ${plain(folder)} has ${files} without a job, which this command cannot see yet`;
    });
}
