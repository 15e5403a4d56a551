import { ownVersion } from './process/own-version.js';

/**
 * The header for every request that leaves a process. Firewalls such as Cloudflare's challenge a request without it.
 */
export const USER_AGENT: Readonly<Record<'user-agent', string>> = {
  'user-agent': `reelhost/${ownVersion(import.meta.url)}`,
};
