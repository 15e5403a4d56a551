/** Warns when the running host is older than this command. */
import { LOCAL_HOST } from '../../config/local-host-config.js';
import { PREVIOUS_RELEASE, version } from '../../version.js';
import { isTooOld } from '../connect/older-host.js';
import { isUpAlive, type UpStatus } from '../state-dir/status-file.js';
import type { Trouble } from './trouble.js';

/** Returns a warning if the host is outdated. After an upgrade, a host runs the old code until it restarts. */
export function versionWarnings(
  running: string | undefined,
  up: UpStatus | null,
  installed: string = version,
): (Trouble & { fix: string })[] {
  const release = (text: string): string => text.split(/[-+]/)[0] ?? '';
  // Return early for equal versions, the usual case, because `localeCompare` would load ICU's collation data.
  if (!running || running === installed) return [];
  if (release(running).localeCompare(release(installed), 'en', { numeric: true }) >= 0) return [];
  const refusal = isTooOld(running) ? `, which needs ${PREVIOUS_RELEASE} or later to use it` : '';
  const message = `the running host is version ${running}, older than this command (${installed})${refusal}`;
  const fix =
    up !== null && isUpAlive(up) && up.config === LOCAL_HOST
      ? 'restart it: reelhost stop --wait; your next "run" or "submit" starts the new version'
      : 'restart its service, or: reelhost stop --wait && reelhost up';
  return [{ code: 'host_outdated', message, fix }];
}
