/**
 * Reads the progress of a render from what Remotion prints. The project can print the same lines, so they are
 * untrusted: their length is bounded, and the reported progress never decreases.
 */

/** Matches the progress lines that Remotion prints without a terminal. */
const LINE = /^(?:Bundling (\d{1,3})%|(Rendered|Encoded) (\d{1,9})\/(\d{1,9})(?:, time remaining: [^\r\n]{0,40})?)$/;
/** A longer line cannot be one of Remotion's progress lines. */
const MAX_LINE = 200;

/** The progress percentages at which each stage of a render starts and ends. */
const SHARES = { bundle: [0, 10], render: [10, 80], encode: [80, 95] } as const;

/** A progress report, with the protocol's field names. */
export interface RenderReport {
  readonly stage: 'bundle' | 'render' | 'encode';
  readonly percent: number;
  readonly detail: string;
}

/** What a render printed besides its progress. */
export function withoutProgress(text: string): string {
  return text
    .split(/[\r\n]+/)
    .filter((line) => line.length > MAX_LINE || !LINE.test(line.trim()))
    .join('\n');
}

/** Parses a render's output for progress, piece by piece. */
export class RenderProgress {
  #rest = '';
  #percent = 0;
  /** The latest report. */
  latest: RenderReport | undefined;

  /** @returns the latest report if there is a new one */
  feed(text: string): RenderReport | undefined {
    const lines = (this.#rest + text).split(/[\r\n]+/);
    const rest = lines.pop() ?? '';
    // Keep one character beyond the limit, so that an overlong line is still rejected when its end arrives.
    this.#rest = rest.length > MAX_LINE ? rest.slice(0, MAX_LINE + 1) : rest;
    let found: RenderReport | undefined;
    for (const line of lines) found = this.#read(line) ?? found;
    return found;
  }

  #read(line: string): RenderReport | undefined {
    const match = line.length > MAX_LINE ? null : LINE.exec(line.trim());
    if (match === null) return undefined;
    const [, bundled, verb, done = bundled, total = '100'] = match;
    const stage = verb === undefined ? 'bundle' : verb === 'Rendered' ? 'render' : 'encode';
    const [from, to] = SHARES[stage];
    const share = Math.min(1, Number(done) / Math.max(1, Number(total)));
    this.#percent = Math.max(this.#percent, Math.floor(from + share * (to - from)));
    const detail = verb === undefined ? `${bundled} %` : `frame ${done} of ${total}`;
    if (detail === this.latest?.detail && stage === this.latest.stage) return undefined;
    this.latest = { stage, percent: this.#percent, detail };
    return this.latest;
  }
}
