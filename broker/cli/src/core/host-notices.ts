/** Decides when `[notify]` announces `idle` and `unhealthy`. Times are milliseconds of a clock that is never set. */
import { type Ends, type EndTally, NO_ENDS, type Notice, summaryOf, totalOf, withEnds } from './notices.js';

/** How long the queue must be empty. It is also the time between two looks at the queue. */
export const IDLE_AFTER_MS = 30_000;
/** The first look comes this long after the latest end, so a batch that ends job after job causes none. */
export const FIRST_LOOK_MS = 500;
/** The time until the next look if the queue could not be read, as just after a start. */
const LOOK_AGAIN_MS = 2_000;
/** How long the host must be unhealthy for a notice, and then healthy for the next one. */
export const HEALTH_LASTS_MS = 60_000;

/** The troubles of a crashed component, in the order in which a notice has them. */
const CRASH_CODES = ['part_given_up', 'part_restarting'];

/** A job leaves the queue only by ending. So the queue was empty between two empty looks if no end came between them. */
export class IdleRule {
  #emptySince: number | null = null;
  #lookAt: number;

  /** @param tally the ends since the last `idle` */
  constructor(
    public tally: EndTally,
    now: number,
  ) {
    this.#lookAt = now + FIRST_LOOK_MS;
  }

  /** Call it also for ends that count for nothing, because their jobs were in the queue too. */
  ended(ends: Ends, now: number): void {
    this.tally = withEnds(this.tally, ends);
    this.#emptySince = null;
    this.#lookAt = now + FIRST_LOOK_MS;
  }

  /** Milliseconds until {@link looked} is due. Null: nothing has ended. */
  dueIn(now: number): number | null {
    return totalOf(this.tally) === 0 ? null : Math.max(0, this.#lookAt - now);
  }

  /** @param isEmpty undefined if the queue could not be read, which does not count as empty */
  looked(isEmpty: boolean | undefined, now: number): Notice | undefined {
    this.#emptySince = isEmpty ? (this.#emptySince ?? now) : null;
    this.#lookAt = (this.#emptySince ?? now) + (isEmpty === undefined ? LOOK_AGAIN_MS : IDLE_AFTER_MS);
    if (now < this.#lookAt || totalOf(this.tally) === 0) return undefined;
    const { id, what } = summaryOf(this.tally);
    this.tally = NO_ENDS;
    return { id, state: 'idle', what };
  }
}

/**
 * Follows the verdicts of `reelhost health`. A component that keeps crashing is well for seconds in between, so the time
 * after crashes adds up until a healthy minute.
 */
export class HealthRule {
  #isAnnounced = false;
  #run: { readonly isHealthy: boolean; readonly since: number } | undefined;
  #crashedMs = 0;
  /** The time of the previous look, if it found a crash. */
  #crashSeenAt: number | undefined;

  /** @param hasCrash whether a crashed component is among the troubles @returns whether `unhealthy` is due */
  looked(isHealthy: boolean, now: number, hasCrash = false): boolean {
    this.#crashedMs += now - (this.#crashSeenAt ?? now);
    this.#crashSeenAt = hasCrash ? now : undefined;
    if (this.#run?.isHealthy !== isHealthy) this.#run = { isHealthy, since: now };
    if (hasCrash && this.#crashedMs >= HEALTH_LASTS_MS) return this.failedForGood();
    if (now - this.#run.since < HEALTH_LASTS_MS) return false;
    if (!isHealthy) return this.failedForGood();
    this.#isAnnounced = false;
    this.#crashedMs = 0;
    return false;
  }

  /** For a failure that needs no minute. @returns whether `unhealthy` is due */
  failedForGood(): boolean {
    const isDue = !this.#isAnnounced;
    this.#isAnnounced = true;
    return isDue;
  }
}

/** A notice is cut at its end, so crashes come first, and first of all that of `givenUp`, which ends the host. */
export function unhealthyNotice(
  troubles: readonly { readonly code: string; readonly message: string }[],
  givenUp?: string,
): Notice {
  const crashes = CRASH_CODES.flatMap((crash) => troubles.filter(({ code }) => code === crash));
  const messages = [...crashes, ...troubles].map(({ message }) => message);
  if (givenUp !== undefined) {
    const own = crashes.find(({ message }) => message.startsWith(`${givenUp} `));
    messages.unshift(own?.message ?? `${givenUp} failed and will not be restarted`);
  }
  return { id: 'host', state: 'unhealthy', what: [...new Set(messages)].join(', ') };
}
