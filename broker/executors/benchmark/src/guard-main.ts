/**
 * Runs in the guard process, and removes the executor's containers once the executor has ended for any reason. It calls
 * the container engine over plain HTTP, because the guard's heap is too small for dockerode. The next executor removes
 * any containers that remain.
 */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';

const CALL_MS = 10_000;

export async function sweep(_groups: unknown, socketPath: string, label: string): Promise<void> {
  const call = (method: string, path: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const options = { socketPath, method, path, signal: AbortSignal.timeout(CALL_MS) };
      request(options, (response) => resolve(text(response)))
        .on('error', reject)
        .end();
    });
  const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
  const left = JSON.parse(await call('GET', `/containers/json?all=1&filters=${filters}`)) as { Id: string }[];
  await Promise.all(left.map(({ Id }) => call('DELETE', `/containers/${Id}?force=1&v=1`)));
}
