/** Validates the URL and the key of the owner's model server, and restricts the addresses that may be dialled. */
import type { LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { readSecretFile } from '@reelhost/daemon/fs/owned-file';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { ConfigError, readNamedFile } from '../config-error.js';

export type ModelTarget = {
  /** The server's URL, without `/v1` and without a trailing slash. */
  readonly base: string;
  readonly allowsRemote: boolean;
  /**
   * Returns the API key, or null if none is configured. It is called for each request, so a new key needs no restart.
   * @throws ConfigError
   */
  readonly apiKey: () => string | null;
  /** The command that makes the server free its GPU memory. */
  readonly unload?: readonly string[] | undefined;
};

const REMOTE_FIX = 'to use a server on another host, set allow_remote in [model] (--model-allow-remote)';

/**
 * Validates the model server's URL and key file. No error quotes the whole URL, because it may hold a password.
 * @throws ConfigError
 */
export function modelTarget(text: string, allowsRemote: boolean, keyFile: string | undefined): ModelTarget {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !['http:', 'https:'].includes(url.protocol)) {
    throw new ConfigError('--model-url: it must be an address such as http://127.0.0.1:11434');
  }
  if (url.username + url.password + url.search + url.hash !== '') {
    throw new ConfigError('--model-url: it must not have a user name, a password, a query or a fragment');
  }
  if (!allowsRemote && !isLoopback(url.hostname)) {
    throw new ConfigError(`--model-url: ${url.hostname} is not a loopback address such as 127.0.0.1; ${REMOTE_FIX}`);
  }
  const segments = url.pathname.split('/').filter((segment) => segment !== '');
  if (segments.at(-1) === 'v1') segments.pop();
  const apiKey = (): string | null => (keyFile === undefined ? null : readKey(keyFile));
  apiKey();
  return { base: [url.origin, ...segments].join('/'), allowsRemote, apiKey };
}

function readKey(file: string): string {
  const key = readNamedFile('--model-key-file', file, readSecretFile).trim();
  if (/^[\x21-\x7e]+$/.test(key)) return key;
  throw new ConfigError(`--model-key-file: ${file} must hold the key alone, in one line of plain text`);
}

/** Keeps only the loopback addresses of a name. A resolver may send even `localhost` elsewhere. */
export function loopbackOnly(lookup: LookupFunction): LookupFunction {
  return (hostname, options, done) =>
    lookup(hostname, { ...options, all: true }, (error, found) => {
      if (error !== null) return done(error, []);
      const addresses = (found as LookupAddress[]).filter(({ address }) => isLoopback(address));
      const [first] = addresses;
      if (first === undefined) done(new ConfigError(`${hostname} has no loopback address; ${REMOTE_FIX}`), []);
      else if (options.all === true) done(null, addresses);
      else done(null, first.address, first.family);
    });
}
