/** Turns the flags of `run` and `watch` that say how and where to encode into fields of the job's order. */

import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import { readFailureOf, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { configPath, expandHome } from '../config/paths.js';
import { gatewayProblem, HOW_TO_JOIN, storedCredential } from '../config/sender-credential.js';
import { asFlag } from '../config/watch-settings.js';
import { usage } from '../exit-codes.js';

export interface DistributionFlags {
  /** The length of a chunk, in seconds. */
  readonly chunk?: number | 'off' | undefined;
  readonly gateway?: string | undefined;
  readonly tokenFile?: string | undefined;
  readonly caFile?: string | undefined;
  readonly org?: string | undefined;
  /** The configuration beside which a sender's credential lies. */
  readonly config?: string | undefined;
}

export interface Distribution extends Pick<LocalRunOrder, 'chunkSec' | 'gateway'> {
  /** The gateway's token, if the job cannot read it from a file of the user. It is stored apart from the order. */
  readonly token?: string | undefined;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** @param named names a setting in an error @throws CommandError usage */
export function distributionOf(flags: DistributionFlags, named = asFlag): Distribution {
  const { chunk: chunkSec, gateway, tokenFile, caFile, org } = flags;
  if (gateway === undefined) {
    if ((tokenFile ?? caFile ?? org) !== undefined) throw usage('--token-file, --ca-file and --org need --gateway URL');
    return { chunkSec };
  }
  if (org?.trim() === '') throw usage('--org needs the name of an organisation');
  const problem = gatewayProblem(gateway);
  if (problem !== undefined) throw usage(`--gateway ${problem}`);
  const url = new URL(gateway);
  const stored = storedCredential(configPath(flags.config), url.origin);
  const variable = process.env['REELHOST_TOKEN'] ?? '';
  const path =
    tokenFile === undefined ? (variable === '' ? stored.tokenFile : undefined) : resolve(expandHome(tokenFile));
  const token = (path === undefined ? variable : read(path, named('token_file'))).trim();
  if (!/^[ -~]+$/.test(token))
    throw usage(
      `${named('gateway')} needs a token, on one line: ${HOW_TO_JOIN}, or give ${named('token_file')} or set REELHOST_TOKEN`,
    );
  const caPath = caFile ?? stored.caFile;
  const ca =
    caPath === undefined ? undefined : read(expandHome(caPath), named('ca_file')).match(CERTIFICATE)?.join('\n');
  if (caPath !== undefined && ca === undefined) throw usage(`${named('ca_file')}: ${caPath} has no PEM certificate`);
  // Store the token file's path in the order only if the job can open that file later. Otherwise pass the token itself,
  // because only this process can read a file such as `<(pass show gateway)`, and only once.
  const isPersistent = path !== undefined && !/^\/(?:dev|proc)\//.test(path) && statSync(path).isFile();
  const target = { url: url.href.replace(/\/$/, ''), ca, org };
  return isPersistent ? { chunkSec, gateway: { ...target, tokenFile: path } } : { chunkSec, gateway: target, token };
}

/**
 * Reads the file that a flag names. The error omits the path, because the user may have passed the token by mistake.
 */
function read(path: string, flag: string): string {
  try {
    return readSettingsFile(path);
  } catch (error) {
    throw usage(`the file of ${flag} cannot be read (${readFailureOf(error)})`);
  }
}
