/** Validates the gateway's URL. `wss` is always allowed, and `ws` only to this host with `--insecure-dev`. */
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { ConfigError } from '../config-error.js';

/** Reads `--gateway`. @throws ConfigError when the URL cannot be dialled, or must not be */
export function gatewayUrl(text: string, insecureDev: boolean, defaultPath: string): URL {
  let url: URL;
  try {
    url = new URL(text.includes('://') ? text : `wss://${text}`);
  } catch (error) {
    throw new ConfigError('--gateway: not a URL; expected wss://host', error);
  }
  if (url.protocol !== 'wss:' && url.protocol !== 'ws:') {
    throw new ConfigError(`--gateway: ${url.protocol}// is not supported; use wss://`);
  }
  if (url.protocol === 'ws:' && !(insecureDev && isLoopback(url.hostname))) {
    throw new ConfigError(
      insecureDev
        ? '--gateway: ws:// is not encrypted, and allowed to this host only (127.0.0.1, ::1, localhost); use wss://'
        : '--gateway: ws:// is not encrypted; use wss:// (for development on one host: --insecure-dev)',
    );
  }
  if (url.username !== '' || url.password !== '') {
    throw new ConfigError('--gateway: the URL must not contain a user name or password');
  }
  if (url.pathname === '/' || url.pathname === '') url.pathname = defaultPath;
  url.hash = '';
  return url;
}
