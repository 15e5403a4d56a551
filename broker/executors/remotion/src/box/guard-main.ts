/**
 * Runs in a guard process, and removes the containers of the executor's commands once the executor has ended for any
 * reason. It loads no Docker client library, because the guard stays in memory for the executor's whole life.
 */
import { request } from 'node:http';

const CALL_MS = 5_000;

/** Removes the containers that have all of `label`. The next executor removes what this misses. */
export async function sweep(_groups: unknown, socketPath: string, ...label: string[]): Promise<void> {
  const call = (method: string, path: string): Promise<string> =>
    new Promise((resolve, reject) => {
      request({ socketPath, method, path, agent: false, signal: AbortSignal.timeout(CALL_MS) }, (response) => {
        response.toArray().then((chunks) => resolve(Buffer.concat(chunks).toString()), reject);
      })
        .on('error', reject)
        .end();
    });
  const found = await call('GET', `/containers/json?all=1&filters=${encodeURIComponent(JSON.stringify({ label }))}`);
  const containers = JSON.parse(found) as { readonly Id: string }[];
  await Promise.allSettled(containers.map(({ Id }) => call('DELETE', `/containers/${Id}?force=1&v=1`)));
}
