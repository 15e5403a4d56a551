/**
 * Reads the fields `pace` and `outage` of a progress report, which save readers from parsing the text in `detail`. A
 * malformed field is dropped and the report is still accepted, because the rest of it is useful without them.
 */

/** How fast an encode advances. */
export interface EncodePace {
  /** Seconds of media for each second of work. */
  readonly speed?: number;
  /** The seconds of media written so far. */
  readonly time?: number;
  /** Seconds of work that are probably left. */
  readonly eta?: number;
}

export interface ReportedOutage {
  /** The gateway's URL. */
  readonly gateway: string;
  /** Why the latest request failed. */
  readonly why: string;
  /** When the gateway last answered this host, in Unix milliseconds. Absent if it has never answered. */
  readonly since?: number;
}

export interface ReportedFacts {
  /** How fast an encode on this host advances. */
  readonly pace?: EncodePace;
  /** The job waits for a gateway that is unavailable. */
  readonly outage?: ReportedOutage;
}

/** The maximum combined length of an outage's `gateway` and `why`, which keeps a report within `MAX_PROGRESS_BYTES`. */
const MAX_OUTAGE_CHARS = 512;
/** The maximum for the numbers in `pace` and `outage`. It is the latest time that a `Date` can hold. */
const MAX_AMOUNT = 8.64e15;

/** Returns the valid parts of a report's `pace` and `outage`, without its other fields. */
export function reportedFacts(report: object): ReportedFacts {
  const { pace, outage } = membersOf(report);
  const { speed, time, eta } = membersOf(pace);
  const known = { ...(isAmount(speed) && { speed }), ...(isAmount(time) && { time }), ...(isAmount(eta) && { eta }) };
  const { gateway, why, since } = membersOf(outage);
  const isOutage =
    typeof gateway === 'string' && typeof why === 'string' && gateway.length + why.length <= MAX_OUTAGE_CHARS;
  return {
    ...(Object.keys(known).length > 0 && { pace: known }),
    ...(isOutage && { outage: { gateway, why, ...(isAmount(since) && { since }) } }),
  };
}

function membersOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value <= MAX_AMOUNT;
}
