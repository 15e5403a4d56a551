/**
 * Decides which ended jobs `[notify]` announces, and when. A token bucket limits the rate of notices, and jobs that
 * cannot each get a notice share one summary. The queue's memory is bounded, however many jobs finish.
 */

export const END_STATES = ['done', 'failed', 'cancelled'] as const;
/** The values that `on` accepts, and that `{state}` can have. */
export const NOTICE_STATES = [...END_STATES, 'idle', 'unhealthy'] as const;

export type EndState = (typeof END_STATES)[number];
export type NoticeState = (typeof NOTICE_STATES)[number];
export type EndCounts = Readonly<Record<EndState, number>>;

/** The values of the placeholders in the command of `[notify]`. */
export interface Notice {
  readonly id: string;
  readonly state: NoticeState;
  readonly what: string;
}

/** The notice of one job's end, or a summary of several. */
export interface EndNotice extends Notice {
  readonly state: EndState;
  /**
   * A key that distinguishes this notice from others of the same job, which ends again after each retry. A summary has
   * no key.
   */
  readonly key?: string;
  /** When the job ended, in Unix milliseconds. A summary has no time. */
  readonly endedAt?: number;
}

/** The ended jobs that the broker has reported in one message. */
export interface Ends {
  readonly notices: readonly EndNotice[];
  /** How many more jobs have ended in each state, besides those in `notices`. Nothing else is known about them. */
  readonly unlisted: EndCounts;
}

/** The counts and ids from which the summary of any number of ended jobs is built. */
export interface EndTally {
  readonly counts: EndCounts;
  /** The id of the first job that ended in each state. */
  readonly firstIds: Readonly<Partial<Record<EndState, string>>>;
}

/** For each state that `[notify]` lists in `on`, the time (Unix ms) since which it has been listed without a break. */
export type WantedSince = Readonly<Partial<Record<EndState, number>>>;

export interface NoticeLimits {
  readonly burst: number;
  readonly intervalMs: number;
}

/** The end states, worst first. A summary's `{state}` is the worst state among its jobs. */
const WORST_FIRST: readonly EndState[] = ['failed', 'cancelled', 'done'];
const MAX_VALUE_CHARS = 120;

export const NO_ENDS: EndTally = { counts: { done: 0, failed: 0, cancelled: 0 }, firstIds: {} };

export class NoticeQueue {
  /** The oldest notices that wait to be sent, at most `burst` of them. `#tally` counts all ended jobs that wait. */
  #listed: EndNotice[] = [];
  #tally = NO_ENDS;
  /** When the token bucket will be full again. */
  #fullAt = Number.NEGATIVE_INFINITY;

  constructor(private limits: NoticeLimits) {}

  /** Sets the rate limits. Changing them refills the token bucket. */
  setLimits(limits: NoticeLimits): void {
    if (limits.burst !== this.limits.burst || limits.intervalMs !== this.limits.intervalMs)
      this.#fullAt = Number.NEGATIVE_INFINITY;
    this.limits = limits;
  }

  /** Queues the notices of ended jobs. `unlisted` counts further ended jobs, of which only the state is known. */
  add(notices: readonly EndNotice[], unlisted: EndCounts = NO_ENDS.counts): void {
    for (const notice of notices) if (this.#listed.length < this.limits.burst) this.#listed.push(notice);
    this.#tally = withEnds(this.#tally, { notices, unlisted });
  }

  /** Drops the queued notices and counts whose state is not among `states`. */
  keep(states: readonly NoticeState[]): void {
    const { counts, firstIds } = this.#tally;
    this.#listed = this.#listed.filter(({ state }) => states.includes(state));
    this.#tally = {
      counts: countsOf((state) => (states.includes(state) ? counts[state] : 0)),
      firstIds: Object.fromEntries(Object.entries(firstIds).filter(([name]) => states.some((state) => state === name))),
    };
  }

  /** Milliseconds until {@link take} is due, or null if the queue is empty. */
  dueIn(now: number): number | null {
    const { burst, intervalMs } = this.limits;
    return totalOf(this.#tally) === 0 ? null : Math.max(0, this.#fullAt - (burst - 1) * intervalMs - now);
  }

  /**
   * Removes and returns the next notice. If the rate limit does not allow a notice for each queued job, or some jobs
   * were only counted, it empties the queue and returns one summary instead.
   */
  take(now: number): EndNotice | undefined {
    const { burst, intervalMs } = this.limits;
    const total = totalOf(this.#tally);
    if (total === 0) return undefined;
    const tokens = Math.max(1, Math.floor(burst - Math.max(0, this.#fullAt - now) / intervalMs));
    this.#fullAt = Math.max(this.#fullAt, now) + intervalMs;
    const [first, ...rest] = this.#listed;
    const isSingle = total <= tokens && total === this.#listed.length;
    const notice = isSingle ? first : summaryOf(this.#tally);
    this.clear();
    if (isSingle) this.add(rest);
    return notice;
  }

  clear(): void {
    [this.#listed, this.#tally] = [[], NO_ENDS];
  }

  /** Empties the token bucket, so that the next {@link take} returns one notice for all queued jobs. */
  exhaust(now: number): void {
    this.#fullAt = now + this.limits.burst * this.limits.intervalMs;
  }
}

export function countsOf(count: (state: EndState) => number): EndCounts {
  return { done: count('done'), failed: count('failed'), cancelled: count('cancelled') };
}

export function withEnds(tally: EndTally, { notices, unlisted }: Ends): EndTally {
  const counts = { ...countsOf((state) => tally.counts[state] + unlisted[state]) };
  const firstIds = { ...tally.firstIds };
  for (const { id, state } of notices) {
    counts[state] += 1;
    firstIds[state] ??= id;
  }
  return { counts, firstIds };
}

export function totalOf({ counts }: EndTally): number {
  return counts.done + counts.failed + counts.cancelled;
}

export function summaryOf(tally: EndTally): EndNotice {
  const { counts, firstIds } = tally;
  const total = totalOf(tally);
  const state = WORST_FIRST.find((each) => counts[each] > 0) ?? 'done';
  const parts = END_STATES.flatMap((each) => (counts[each] === 0 ? [] : `${counts[each]} ${each}`));
  const id = firstIds[state] ?? Object.values(firstIds)[0] ?? 'unknown';
  return { id, state, what: `${total} ${total === 1 ? 'job' : 'jobs'}: ${parts.join(', ')}` };
}

/**
 * Returns the time since which each end state has been listed in the `on` setting, which was read at `now` (Unix ms).
 * `before` is the previous result. Without it, the states in `on` count as having always been listed.
 */
export function nextWanted(before: WantedSince | undefined, on: readonly NoticeState[], now: number): WantedSince {
  const states = END_STATES.filter((state) => on.includes(state));
  return Object.fromEntries(states.map((state) => [state, before === undefined ? 0 : (before[state] ?? now)]));
}

/** Drops the ended jobs whose state is not in the `on` setting, or was not when they ended. `now` is in Unix ms. */
export function wantedEnds({ notices, unlisted }: Ends, wanted: WantedSince, now: number): Ends {
  const isLeftOut = ({ state, endedAt = now }: EndNotice): boolean => {
    const since = wanted[state];
    // If `since` is in the future, the clock was set back. Ignore `since` then, so that new jobs are still announced.
    return since === undefined || (endedAt < since && since <= now);
  };
  // The jobs in `unlisted` have no end time to check, so drop a state's count if any notice of that state is dropped.
  const leftOut = new Set(notices.filter(isLeftOut).map(({ state }) => state));
  return {
    notices: notices.filter((notice) => !isLeftOut(notice)),
    unlisted: countsOf((state) => (wanted[state] === undefined || leftOut.has(state) ? 0 : unlisted[state])),
  };
}

/** Fills the placeholders of the command in one pass, so that no value is expanded again. */
export function noticeArguments(words: readonly string[], notice: Notice): string[] {
  return words.map((word) =>
    word.replace(/(?<!\$)\{(id|state|what)\}/g, (_, name: 'id' | 'state' | 'what') => inert(notice[name])),
  );
}

/**
 * Sanitises a placeholder's value, because other people may have chosen it. The result is never empty, an option,
 * `@file`, markup, or special in JSON or a shell.
 */
function inert(text: string): string {
  const plain = [...text]
    .slice(0, MAX_VALUE_CHARS)
    .join('')
    .replace(/[^\p{L}\p{M}\p{N} .,:+_/→-]/gu, '_');
  return plain.replace(/^[^\p{L}\p{N}]+/u, '') || 'job';
}

/**
 * Returns an encode's title without the secrets that an input or output URL may have put into it: a query string, or a
 * stream key in place of a file name.
 */
export function encodeName(title: string): string {
  const [input = '', output = ''] = title.split(' → ').map((side) => side.split('?')[0]);
  const isFile = (name: string): boolean => /\.\w{2,4}$/.test(name) && !name.includes('@');
  return `${isFile(input) ? input : input.split(' ')[0]}${isFile(output) ? ` → ${output}` : ''}`;
}

/** Names a command by its program and script, as in `python3 train.py`, because any other argument may be a secret. */
export function commandName([program = '', first = '']: readonly string[]): string {
  const base = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
  const isScript = /^[\w./][\w./-]*\.(?:py|sh|[cm]?js|ts|rb|pl|R|jl|lua|php)$/.test(first);
  return isScript ? `${base(program)} ${base(first)}` : base(program);
}
