/** Decides by the `[guest]` rules whether the host may work now, and whether it keeps the computer awake. */
import type { GuestRules, GuestStatusFile } from '@reelhost/daemon/host/host-files';
import { isWorkTime, nextWorkTime, parseWorkHours } from './work-hours.js';

/** What is known about the computer and its user. */
export interface GuestFacts {
  readonly wallMs: number;
  readonly timeZone: string;
  /** The time since the last user input. Infinite without a desktop or terminal, and null if it is unknown. */
  readonly idleMs: number | null;
  /** Whether the computer runs on battery. Null if that is unknown, or if it has no battery. */
  readonly onBattery: boolean | null;
}

/** The rules that apply without a `[guest]` table. They let the host work at any time. */
export const NO_GUEST: GuestRules = {
  hours: [],
  away_min: 0,
  on_battery: 'work',
  running_work: 'pause',
  priority: 'low',
  stay_awake: false,
};

/** Returns why the host may not work now, or null if it may. The reasons that usually last longer are checked first. */
export function whyClosed(rules: GuestRules, facts: GuestFacts): GuestStatusFile['closed'] {
  const hours = rules.hours.flatMap((text) => parseWorkHours(text) ?? []);
  if (!isWorkTime(hours, facts.wallMs, facts.timeZone)) {
    const next = nextWorkTime(hours, facts.wallMs, facts.timeZone);
    const until = next === null ? null : new Date(next).toISOString();
    return { code: 'outside_hours', reason: `it works ${rules.hours.join(' and ')} only`, until };
  }
  if (rules.on_battery === 'pause' && facts.onBattery === true) {
    return { code: 'on_battery', reason: 'this host is on battery', until: null };
  }
  if (rules.away_min === 0) return null;
  if (facts.idleMs === null) {
    const reason = 'user activity cannot be detected; install xprintidle or swayidle';
    return { code: 'presence_unknown', reason, until: null };
  }
  if (facts.idleMs >= rules.away_min * 60_000) return null;
  const reason = `somebody is using this computer; work starts after ${rules.away_min} min without input`;
  return { code: 'in_use', reason, until: null };
}

/**
 * Whether to keep the computer awake. This needs `stay_awake`, and never applies on battery. The computer then stays
 * awake while jobs run that the `[guest]` rules have not suspended, or while the host holds a gateway's lease, which it
 * would lose during sleep.
 */
export function keepsAwake(
  rules: GuestRules,
  { onBattery }: Pick<GuestFacts, 'onBattery'>,
  isClosed: boolean,
  isBusy: boolean,
  holdsLease = false,
): boolean {
  const isWorking = isBusy && !(isClosed && rules.running_work === 'pause');
  return rules.stay_awake && (isWorking || holdsLease) && onBattery !== true;
}
