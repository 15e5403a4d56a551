/**
 * Describes why a connected runner takes no work. The dashboard, the CLI and the explanation of why a job waits all use
 * these texts.
 */

/** What a runner reported in its latest `drain`. Times are RFC 3339, by the gateway's clock. */
export interface Drain {
  /** `drain.cause`, or `drain.reason` if the runner sent none. Runners may send codes that are unknown here. */
  readonly code: string;
  readonly since: string;
  /** When the runner expects the drain to end by itself, or null. */
  readonly until: string | null;
  /** The owner's note. Untrusted. */
  readonly note: string | null;
}

export interface Cause extends Drain {
  readonly text: string;
  /** Whether the cause needs a repair. False for a pause or a shutdown. */
  readonly isFault: boolean;
}

const PAUSES: ReadonlyMap<string, string> = new Map([
  ['paused_by_user', 'paused by its owner'],
  ['owner', 'paused by its owner'],
  ['outside_hours', 'paused outside its working hours'],
  ['in_use', 'paused while its owner uses it'],
  ['on_battery', 'paused on battery power'],
  ['presence_unknown', 'paused: cannot detect whether it is in use'],
  ['host_taken', 'reserved by an exclusive job'],
  ['shutdown', 'shutting down'],
  ['shutting_down', 'shutting down'],
  ['interrupt', 'shutting down'],
  ['gateway', 'shutting down'],
]);

const FAULTS: ReadonlyMap<string, string> = new Map([
  ['disk_full', 'disk full'],
  ['broker_unavailable', 'broker not responding'],
  ['update_required', 'update required'],
]);

/** Lists why a runner takes no work. The operator's pause comes first, because only the operator can end it. */
export function causesOf(pausedAt: string | null, drain: Drain | null): Cause[] {
  const causes: Cause[] = [];
  if (pausedAt !== null) {
    const text = 'paused by the operator';
    causes.push({ code: 'operator', since: pausedAt, until: null, note: null, text, isFault: false });
  }
  if (drain !== null) {
    const { code } = drain;
    const text = FAULTS.get(code) ?? PAUSES.get(code) ?? `draining (${code})`;
    causes.push({ ...drain, text, isFault: FAULTS.has(code) });
  }
  return causes;
}
