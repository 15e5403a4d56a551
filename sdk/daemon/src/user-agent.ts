import { ownVersion } from './process/own-version.js';

/** For every request that leaves a process. Firewalls such as Cloudflare's challenge a request without this header. */
export const USER_AGENT: Readonly<Record<'user-agent', string>> = {
  'user-agent': `reelhost/${ownVersion(import.meta.url)}`,
};
