/**
 * Helps a user who has just started a gateway: writes a private configuration file for a local pool worker into the
 * state folder, and describes the first commands.
 */

import { join, relative } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { shellWord } from '@reelhost/protocol/internal';

/**
 * Writes `worker.toml`, with which `reelhost up` runs this computer as a pool worker. Call it at each start, because
 * the gateway's port may have changed.
 * @param caFile the certificate file of the gateway's own CA, if it has one
 * @param bucketUrl the bucket that holds the files, if there is one
 */
export function writeWorkerConfig(url: string, stateDir: string, caFile: string | undefined, bucketUrl?: string): void {
  const stores =
    bucketUrl === undefined
      ? `[${JSON.stringify(url)}]   # the gateway serves the files itself`
      : `[${JSON.stringify(url)}, ${JSON.stringify(new URL(bucketUrl).origin)}]   # the gateway and its bucket`;
  const lines = [
    '# Makes this computer a worker of the gateway beside it. The gateway writes this file at each start.',
    `allow_stores = ${stores}`,
    '',
    '[bridge]',
    `gateway = ${JSON.stringify(url.replace(/^http/, 'ws'))}`,
    ...(caFile === undefined ? [] : [`ca_file = ${JSON.stringify(caFile)}`]),
    'worker_name = "this-computer"',
    'pool_credential_file = "pool-credential"',
    '',
    '[[executor]]',
    'name = "ffmpeg"',
    '',
  ];
  writeWhole(join(stateDir, 'worker.toml'), lines.join('\n'));
}

/** Returns the text that tells the user what to do next. */
export function guidance(url: string, pageLink: string, stateDir: string, caFile: string | undefined): string {
  const folder = shellWord(relative(process.cwd(), stateDir) || '.');
  const trust = caFile === undefined ? '' : ` --cacert ${folder}/${caFile}`;
  return `
The gateway is running at ${url}. Its queue, files and secrets are in ${stateDir}.

Open the dashboard. This link logs you in once, within ten minutes; later use the token in ${folder}/page-token:
  ${pageLink}

Invite another host; this prints the command to run there:
  reelhost gateway invite --state-dir ${folder}

Or make this host a pool worker, in another terminal:
  reelhost up --config ${folder}/worker.toml

Then run a sample encode on a runner:
  reelhost gateway test --state-dir ${folder}

List the jobs through the API, which ${url}/openapi.json describes:
  curl -s${trust} -H @<(echo "authorization: Bearer $(cat ${folder}/internal-token)") ${shellWord(url)}/internal/v1/jobs

Ctrl-C stops the gateway. Running jobs continue when it is back.

`;
}
