/**
 * Decides what `[notify]` announces, and when. A token bucket bounds the rate: ends that cannot each get a notice of
 * their own become one summary. It holds a bounded number of ends, however many jobs finish.
 */

export type EndState = 'done' | 'failed' | 'cancelled';
export type EndCounts = Readonly<Record<EndState, number>>;

/** The values of the placeholders. */
export interface Notice {
  readonly id: string;
  readonly state: EndState;
  readonly what: string;
  /** Tells this end from another one of a retried job. A summary has none. */
  readonly key?: string;
}

export interface NoticeLimits {
  readonly burst: number;
  readonly intervalMs: number;
}

/** A summary has the first of these that any of its jobs has. */
const WORST_FIRST: readonly EndState[] = ['failed', 'cancelled', 'done'];
const MAX_VALUE_CHARS = 120;

export class NoticeQueue {
  /** The oldest ends. */
  #listed: Notice[] = [];
  #counts = { done: 0, failed: 0, cancelled: 0 };
  /** The first job in each state. */
  #firstIds: Partial<Record<EndState, string>> = {};
  /** When the bucket is full again. */
  #fullAt = Number.NEGATIVE_INFINITY;

  constructor(private limits: NoticeLimits) {}

  /** Other limits begin with a full bucket. */
  setLimits(limits: NoticeLimits): void {
    if (limits.burst !== this.limits.burst || limits.intervalMs !== this.limits.intervalMs)
      this.#fullAt = Number.NEGATIVE_INFINITY;
    this.limits = limits;
  }

  /** `unlisted` counts further ends, of which nothing else is known. */
  add(notices: readonly Notice[], unlisted?: EndCounts): void {
    for (const notice of notices) {
      if (this.#listed.length < this.limits.burst) this.#listed.push(notice);
      this.#counts[notice.state] += 1;
      this.#firstIds[notice.state] ??= notice.id;
    }
    for (const state of WORST_FIRST) this.#counts[state] += unlisted?.[state] ?? 0;
  }

  /** Milliseconds until {@link take} is due. Null: nothing waits. */
  dueIn(now: number): number | null {
    const { burst, intervalMs } = this.limits;
    return this.#total === 0 ? null : Math.max(0, this.#fullAt - (burst - 1) * intervalMs - now);
  }

  /** The next notice, or a summary of all if the tokens do not suffice for each. */
  take(now: number): Notice | undefined {
    const { burst, intervalMs } = this.limits;
    const total = this.#total;
    if (total === 0) return undefined;
    const tokens = Math.max(1, Math.floor(burst - Math.max(0, this.#fullAt - now) / intervalMs));
    this.#fullAt = Math.max(this.#fullAt, now) + intervalMs;
    const [first, ...rest] = this.#listed;
    const isSingle = total <= tokens && total === this.#listed.length;
    const notice = isSingle ? first : this.#summary();
    this.clear();
    if (isSingle) this.add(rest);
    return notice;
  }

  clear(): void {
    [this.#listed, this.#counts, this.#firstIds] = [[], { done: 0, failed: 0, cancelled: 0 }, {}];
  }

  /** Makes the next {@link take} return all that waits. */
  exhaust(now: number): void {
    this.#fullAt = now + this.limits.burst * this.limits.intervalMs;
  }

  get #total(): number {
    return this.#counts.done + this.#counts.failed + this.#counts.cancelled;
  }

  #summary(): Notice {
    const state = WORST_FIRST.find((each) => this.#counts[each] > 0) ?? 'done';
    const parts = Object.entries(this.#counts).flatMap(([name, count]) => (count === 0 ? [] : `${count} ${name}`));
    const id = this.#firstIds[state] ?? this.#listed[0]?.id ?? 'unknown';
    return { id, state, what: `${this.#total} ${this.#total === 1 ? 'job' : 'jobs'}: ${parts.join(', ')}` };
  }
}

/** Fills the placeholders in one pass. */
export function noticeArguments(words: readonly string[], notice: Notice): string[] {
  return words.map((word) =>
    word.replace(/(?<!\$)\{(id|state|what)\}/g, (_, name: 'id' | 'state' | 'what') => inert(notice[name])),
  );
}

/** Names come from others. The result is never empty, an option, `@file`, markup, or special in JSON or a shell. */
function inert(text: string): string {
  const plain = [...text]
    .slice(0, MAX_VALUE_CHARS)
    .join('')
    .replace(/[^\p{L}\p{M}\p{N} .,:+_/→-]/gu, '_');
  return plain.replace(/^[^\p{L}\p{N}]+/u, '') || 'job';
}

/** The title of an encode, without what a URL may have left in it: a query, or a stream key in place of a file name. */
export function encodeName(title: string): string {
  const [input = '', output = ''] = title.split(' → ').map((side) => side.split('?')[0]);
  const isFile = (name: string): boolean => /\.\w{2,4}$/.test(name) && !name.includes('@');
  return `${isFile(input) ? input : input.split(' ')[0]}${isFile(output) ? ` → ${output}` : ''}`;
}

/** The program and its script, as in `python3 train.py`. Any other argument may be a secret. */
export function commandName([program = '', first = '']: readonly string[]): string {
  const base = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
  const isScript = /^[\w./][\w./-]*\.(?:py|sh|[cm]?js|ts|rb|pl|R|jl|lua|php)$/.test(first);
  return isScript ? `${base(program)} ${base(first)}` : base(program);
}
