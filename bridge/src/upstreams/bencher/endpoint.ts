/** Builds the URL of the runner's WebSocket, and reads the runner's key. */

import { readSecretFile } from '@reelhost/daemon/fs/owned-file';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { ConfigError, readNamedFile } from '../../config-error.js';

const KEY_PREFIX = 'bencher_runner_';

/**
 * Returns the URL of the runner's WebSocket. Any path in the URL `host` is kept, because the server may be behind a
 * reverse proxy.
 * @throws ConfigError
 */
export function channelUrl(host: string, runner: string, allowsHttp: boolean): URL {
  const url = URL.canParse(host) ? new URL(host) : undefined;
  if (url?.protocol !== 'https:' && url?.protocol !== 'http:') {
    throw new ConfigError("--host: expected the https:// URL of Bencher's API server");
  }
  if (url.username !== '' || url.password !== '')
    throw new ConfigError('--host: must not contain a user name or password');
  if (url.protocol === 'http:' && !isLoopback(url.hostname) && !allowsHttp) {
    throw new ConfigError(
      '--host: http:// would send the runner key unencrypted; use https://, or allow it with --insecure-http (insecure_http in [bencher])',
    );
  }
  // This check also keeps a key that was passed as the name by mistake out of the URL and the log.
  if (!/^[A-Za-z0-9-]{1,128}$/.test(runner)) {
    throw new ConfigError("--runner (BENCHER_RUNNER, or runner in [bencher]): expected the runner's slug or UUID");
  }
  return new URL(`${url.origin.replace('http', 'ws')}${url.pathname.replace(/\/$/, '')}/v0/runners/${runner}/channel`);
}

/** The key from the file, or else from the environment. @throws ConfigError */
export function readKey(file: string | undefined): string {
  const text =
    file === undefined ? process.env['BENCHER_RUNNER_KEY'] : readNamedFile('--key-file', file, readSecretFile);
  if (text === undefined)
    throw new ConfigError('no runner key: use --key-file (key_file in [bencher]) or set BENCHER_RUNNER_KEY');
  const key = text.trim();
  if (key.startsWith(KEY_PREFIX) && /^[A-Za-z0-9]+$/.test(key.slice(KEY_PREFIX.length))) return key;
  const source = file === undefined ? 'BENCHER_RUNNER_KEY (or --key)' : `--key-file: ${file}`;
  throw new ConfigError(
    `${source} holds no runner key; expected ${KEY_PREFIX}… alone, without quotes: the field "key" that "bencher runner create" prints`,
  );
}
