/**
 * What a person needs who has just started a gateway: a worker for this computer, and the first calls. Everything is
 * written into the state folder, for its owner only.
 */

import { join, relative } from 'node:path';
import { writeWhole } from '@reelhost/daemon/whole-file';

/**
 * Writes `worker.toml`: the configuration for `reelhost up` on this computer. The port may change at each start.
 * @param caFile the gateway's own authority, if it has one
 */
export function writeWorkerConfig(url: string, stateDir: string, caFile: string | undefined): void {
  const isPlain = url.startsWith('http:');
  const lines = [
    '# Makes this computer a worker of the gateway beside it. The gateway writes this file at each start.',
    `allow_stores = [${JSON.stringify(url)}]   # the gateway serves the files itself`,
    '',
    '[bridge]',
    `gateway = ${JSON.stringify(url.replace(/^http/, 'ws'))}`,
    ...(caFile === undefined ? [] : [`ca_file = ${JSON.stringify(caFile)}`]),
    ...(isPlain ? ['insecure_dev = true          # ws: instead of wss:, to this computer only'] : []),
    'worker_name = "this-computer"',
    'pool_credential_file = "pool-credential"',
    '',
    '[[executor]]',
    'name = "ffmpeg"',
    '',
  ];
  writeWhole(join(stateDir, 'worker.toml'), lines.join('\n'));
}

/** The next steps, in sentences. */
export function guidance(url: string, pageLink: string, stateDir: string, caFile: string | undefined): string {
  const folder = relative(process.cwd(), stateDir) || '.';
  const trust = caFile === undefined ? '' : ` --cacert ${folder}/${caFile}`;
  const call = `curl -s${trust} -H "authorization: Bearer $(cat ${folder}/internal-token)"`;
  const job = '{"executionId":"e1","purpose":"try","jobType":"video.compile","target":"CloudPool","orgId":"me"}';
  return `
The gateway runs at ${url}. Its queue, its files and its secrets are in ${stateDir}.

Look at it in a browser. This link logs you in once, within ten minutes; later use the text of ${folder}/page-token:
  ${pageLink}

Make this computer its first worker, in another terminal:
  reelhost up --config ${folder}/worker.toml

Let another computer join; this prints what to type there:
  reelhost gateway invite --state-dir ${folder}

Give it a job, then look at it:
  ${call} ${url}/internal/v1/jobs -d '${job}'
  ${call} ${url}/internal/v1/jobs/<id>

The API is described at ${url}/openapi.json. Ctrl-C stops the gateway; running work goes on when it is back.

`;
}

/** @deprecated Use `writeWhole` of `@reelhost/daemon/whole-file`. */
export function writeOwn(file: string, text: string): void {
  writeWhole(file, text);
}
