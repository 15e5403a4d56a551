/** Decides when `[notify]` announces `idle` and `unhealthy`. Times are milliseconds of a monotonic clock. */
import { type Ends, type EndTally, NO_ENDS, type Notice, summaryOf, totalOf, withEnds } from './notices.js';

/** How long the queue must be empty before `idle` is announced. It is also the time between two polls. */
export const IDLE_AFTER_MS = 30_000;
/**
 * The queue is first polled this long after the latest job's end, so jobs that end in quick succession cause no poll.
 */
export const FIRST_POLL_MS = 500;
/** The time until the next poll if the queue could not be read, as just after a start, or a watch has files left. */
const POLL_AGAIN_MS = 2_000;
/** How long the host must be unhealthy before a notice is sent, and then healthy before another may be sent. */
export const HEALTH_LASTS_MS = 60_000;

/** The problem codes of a crashed component, in the order in which a notice lists them. */
const CRASH_CODES = ['part_given_up', 'part_restarting'];

/**
 * Decides when `idle` is due. A job leaves the queue only by ending, so if two polls find the queue empty and no job
 * ended between them, the queue was empty all that time.
 */
export class IdleRule {
  #emptySince: number | null = null;
  #pollAt: number;

  /** @param tally counts the jobs that have ended since the last `idle` notice */
  constructor(
    public tally: EndTally,
    now: number,
  ) {
    this.#pollAt = now + FIRST_POLL_MS;
  }

  /**
   * Records that jobs have ended. Call it also for jobs that the notice will not count, because they too show that the
   * queue was not empty.
   */
  ended(ends: Ends, now: number): void {
    this.tally = withEnds(this.tally, ends);
    this.#emptySince = null;
    this.#pollAt = now + FIRST_POLL_MS;
  }

  /**
   * Whether the next poll may announce `idle`. Only such a poll must check the jobs: one that an earlier poll has
   * overlooked is still there, or its end has restarted the wait.
   */
  get isLastPoll(): boolean {
    return this.#emptySince !== null;
  }

  /** Milliseconds until the next poll, whose result goes to {@link looked}. Null while the tally has no ended job. */
  dueIn(now: number): number | null {
    return totalOf(this.tally) === 0 ? null : Math.max(0, this.#pollAt - now);
  }

  /**
   * Records the result of a poll, and returns the `idle` notice if it is due.
   * @param isEmpty undefined if the queue could not be read or a watch has files left, which does not count as empty
   */
  looked(isEmpty: boolean | undefined, now: number): Notice | undefined {
    this.#emptySince = isEmpty ? (this.#emptySince ?? now) : null;
    this.#pollAt = (this.#emptySince ?? now) + (isEmpty === undefined ? POLL_AGAIN_MS : IDLE_AFTER_MS);
    if (now < this.#pollAt || totalOf(this.tally) === 0) return undefined;
    const { id, what } = summaryOf(this.tally);
    this.tally = NO_ENDS;
    return { id, state: 'idle', what };
  }
}

/**
 * Decides when `unhealthy` is due, from the results of `reelhost health`. A component that keeps crashing looks healthy
 * for a few seconds after each restart, and so does a watch during each attempt on a full disk, so their downtimes are
 * added up. The sum is reset once the host has been healthy for a minute.
 */
export class HealthRule {
  #isAnnounced = false;
  #run: { readonly isHealthy: boolean; readonly since: number } | undefined;
  #crashedMs = 0;
  /** The time of the previous check, if it found a crash. */
  #crashSeenAt: number | undefined;

  /**
   * Records the result of a health check, and returns whether `unhealthy` is due.
   * @param hasCrash whether a crashed component or a watch that cannot work is among the problems
   */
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

  /** Records a failure for which `unhealthy` is due at once. Returns false if `unhealthy` is announced already. */
  failedForGood(): boolean {
    const isDue = !this.#isAnnounced;
    this.#isAnnounced = true;
    return isDue;
  }
}

/**
 * Builds the `unhealthy` notice. It lists crashes first, because a long notice is truncated.
 * @param givenUp the component whose failure ends the host, which is named before all others
 */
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
