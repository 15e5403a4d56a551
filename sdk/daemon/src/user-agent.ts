import { ownVersion } from './process/own-version.js';

/**
 * The `User-Agent` header for every outgoing HTTP request. Firewalls such as Cloudflare's answer a request that lacks
 * it with a bot challenge.
 */
export const USER_AGENT: Readonly<Record<'user-agent', string>> = {
  'user-agent': `reelhost/${ownVersion(import.meta.url)}`,
};
