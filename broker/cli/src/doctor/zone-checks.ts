/** Checks that schedules and `[guest]` hours will follow the same clock as the rest of the host. */
import { type CheckResult, pass, warn } from '@reelhost/daemon/host/host-check';
import { withBroker } from '../client/connect/broker-access.js';
import { readSchedules } from '../client/jobs/schedule-list.js';
import type { PathOptions } from '../config/paths.js';
import { hostTimeZone } from '../config/time-zone.js';
import { ZONE_RULES_FIX, zoneRulesFault } from '../config/zone-rules.js';

/**
 * Checks that Node and the system agree on the UTC offsets of the host's time zone, and of its schedules' zones.
 * @param running the running host. Without one the schedules are not read, because that would start a temporary broker,
 * which could migrate the journal.
 */
export async function checkTimeZones(running: PathOptions | undefined): Promise<CheckResult> {
  // Ignore errors here, because another check reports a broker that does not answer.
  const schedules =
    running === undefined
      ? []
      : await withBroker({ ...running, brokerWithinMs: 0, isBrief: true }, readSchedules).catch(() => []);
  const own = hostTimeZone();
  const zones = new Set([own ?? [], schedules.map(({ timezone }) => timezone)].flat());
  const faults = (await Promise.all([...zones].map((zone) => zoneRulesFault(zone)))).filter(Boolean);
  if (faults.length > 0) return warn('time_zone', faults.join('; '), ZONE_RULES_FIX);
  return pass('time_zone', `${own ?? 'unnamed'}, by Node's rules ${process.versions['tz']}`);
}
