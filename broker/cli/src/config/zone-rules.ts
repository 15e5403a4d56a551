/** Compares Node's time zone rules, which schedules and `[guest]` hours follow, with those of the system. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { runShort } from '../short-program.js';

const WEEK_MS = 7 * 86_400_000;
const WEEKS_AHEAD = 53;
const ANSWER_WITHIN_MS = 5_000;

/**
 * The advice for when Node and the system disagree. Node has its own copy of the time zone rules, which an update of
 * the system's tzdata does not change.
 */
export const ZONE_RULES_FIX = "update whichever is older: Node, or the system's tzdata";

/**
 * Compares the zone's UTC offset by Node's rules and by the system's, for each week of the next year, and describes the
 * first difference. Returns undefined if there is none, or if GNU `date` or the zone's file is missing.
 */
export async function zoneRulesFault(zone: string, now: number = Date.now()): Promise<string | undefined> {
  // Skip the comparison if the system does not know the zone, because `date` would treat it as UTC.
  if (!existsSync(join(process.env['TZDIR'] ?? '/usr/share/zoneinfo', zone))) return undefined;
  const times = Array.from({ length: WEEKS_AHEAD }, (_, week) => now + week * WEEK_MS);
  const { failure, stdout } = await runShort('date', ['-f', '-', '+%:z'], {
    input: times.map((at) => `@${Math.floor(at / 1000)}\n`).join(''),
    env: { ...process.env, TZ: zone, LC_ALL: 'C' },
    timeout: ANSWER_WITHIN_MS,
  });
  if (failure !== undefined) return undefined;
  const offsets = stdout.split('\n');
  const format = new Intl.DateTimeFormat('en-US', { timeZone: zone, timeZoneName: 'longOffset' });
  for (const [week, at] of times.entries()) {
    const own = /GMT([+-]\d\d:\d\d)/.exec(format.format(at))?.[1] ?? '+00:00';
    const system = offsets[week]?.replace('-00:00', '+00:00');
    if (own === system) continue;
    const day = new Date(at).toISOString().slice(0, 10);
    return `on ${day}, ${zone} is UTC${own} by Node's rules (${process.versions['tz']}), but UTC${system} by the system's`;
  }
  return undefined;
}
