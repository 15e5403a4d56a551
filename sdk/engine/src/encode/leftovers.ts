/**
 * Removes what interrupted jobs of an encode have left at the gateway. `prefix` is the start of their execution ids.
 */
import { type FileStore, listAll } from '../files/file-store.js';
import type { GatewayApi, Json, RetryOptions } from '../gateway/gateway-api.js';
import { cancelJob, readJob } from '../gateway/job.js';

/** Cancels the group's waiting and running jobs. @returns whether there were any @throws GatewayAway, Refused */
export async function cancelStaleJobs(api: GatewayApi, prefix: string, retryOptions: RetryOptions): Promise<boolean> {
  let count = 0;
  // Cancel the waiting jobs first, or they would take the slots that the running ones free.
  for (const state of ['waiting', 'running']) {
    for (let cursor: unknown = ''; typeof cursor === 'string'; ) {
      const query: URLSearchParams = new URLSearchParams({ state, find: prefix, cursor });
      const { body } = await api.call('GET', `/jobs?${query}`, undefined, retryOptions);
      const stale = ((body['jobs'] ?? []) as Json[]).filter((job) => belongs(job, prefix));
      await Promise.all(stale.map(({ id }) => cancelJob(api, String(id), retryOptions)));
      count += stale.length;
      cursor = body['next'];
    }
  }
  return count > 0;
}

export function uploads(files: FileStore, projectId: string, prefix: string): Promise<string[]> {
  return listAll(files, `projects/${encodeURIComponent(projectId)}/sources/${encodeURIComponent(prefix)}`);
}

/**
 * Lists the keys of the group's results that runners have published and nobody has fetched. A key holds only a job's
 * id, so each job is read from the gateway to find its group.
 */
export async function unfetchedResults(api: GatewayApi, files: FileStore, prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for (const key of await listAll(files, 'runner-staging/')) {
    const job = await readJob(api, encodeURIComponent(key.split('/')[1] ?? ''), { until: 0 }).catch(() => ({}));
    if (belongs(job, prefix)) keys.push(key);
  }
  return keys;
}

function belongs({ executionId }: Json, prefix: string): boolean {
  return String(executionId).startsWith(prefix);
}
