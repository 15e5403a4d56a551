/** Draws work as bars in lanes over a stretch of time, as SVG. */
import { escapeHtml, opClass } from './timeline-markup.js';

/** `left` is the space for the lanes' names. */
interface Layout {
  readonly width: number;
  readonly left: number;
  readonly maxTicks: number;
}

const WIDE: Layout = { width: 1_200, left: 104, maxTicks: 12 };
const TABLET: Layout = { width: 680, left: 66, maxTicks: 12 };
const PHONE: Layout = { width: 330, left: 62, maxTicks: 4 };
const RIGHT = 20;
const TOP = 30;
const LANE_HEIGHT = 44;
const BAR_HEIGHT = 24;
/** Approximate width of a letter in a bar. */
const LETTER = 6.4;

/** Work over a period. Times are unix milliseconds. */
export interface Span {
  readonly lane: string;
  readonly op: string;
  readonly label: string;
  readonly from: number;
  readonly to: number;
  readonly failed: boolean;
}

/** A marker for one moment on the timeline. A `loud` one is drawn across all lanes. */
export interface Mark {
  readonly lane: string;
  readonly at: number;
  readonly label: string;
  readonly loud: boolean;
}

export interface Lane {
  readonly name: string;
  readonly note: string;
}

export interface Lanes {
  readonly lanes: readonly Lane[];
  readonly spans: readonly Span[];
  readonly marks: readonly Mark[];
}

/** A stretch of time, unix milliseconds. */
export interface Stretch {
  readonly from: number;
  readonly to: number;
}

/**
 * Draws the lanes as one SVG that scrolls sideways. `name` is its label for screen readers. `clock` formats the labels
 * of the ticks, which by default show the time since `stretch.from`.
 */
export function lanesSvg(content: Lanes, stretch: Stretch, name: string, clock?: (at: number) => string): string {
  return `<div class="scroll">${draw(WIDE, content, stretch, name, clock)}</div>`;
}

/**
 * Like {@link lanesSvg}, but draws the lanes in three widths, of which the page's style sheet shows the one that fits
 * without scrolling. The lanes' names must be short.
 */
export function responsiveLanesSvg(...what: Parameters<typeof lanesSvg>): string {
  return Object.entries({ wide: WIDE, tablet: TABLET, phone: PHONE })
    .map(([size, layout]) => `<div class="fit ${size}">${draw(layout, ...what)}</div>`)
    .join('');
}

function draw(
  layout: Layout,
  { lanes, spans: allSpans, marks: allMarks }: Lanes,
  stretch: Stretch,
  name: string,
  clock?: (at: number) => string,
): string {
  const { width, left, maxTicks } = layout;
  const length = Math.max(1, stretch.to - stretch.from);
  const x = (at: number): number => left + ((at - stretch.from) / length) * (width - left - RIGHT);
  const height = TOP + lanes.length * LANE_HEIGHT + 6;
  const top = (lane: string): number => TOP + lanes.findIndex((each) => each.name === lane) * LANE_HEIGHT;
  const spans = allSpans.filter(({ from, to }) => to >= stretch.from && from < stretch.to);
  const marks = allMarks.filter(({ at }) => at >= stretch.from && at <= stretch.to);
  const parts = [
    ...lanes.map((lane) => laneBand(lane, top(lane.name), width)),
    ...tickTimes(length, maxTicks).map((ms) =>
      tick(
        clock?.(stretch.from + ms) ?? (length < 2_000 ? `${ms} ms` : `${ms / 1_000} s`),
        x(stretch.from + ms),
        height,
      ),
    ),
    ...spans.map((span) => bar(span, layout, x, top(span.lane) + (LANE_HEIGHT - BAR_HEIGHT) / 2 - 2)),
    ...marks.map((mark) => moment(mark, x(mark.at), top(mark.lane), height)),
  ];
  return `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${escapeHtml(name)}">${parts.join('')}</svg>`;
}

function laneBand({ name, note }: Lane, y: number, width: number): string {
  return `<rect class="lane" x="0" y="${y + 2}" width="${width}" height="${LANE_HEIGHT - 4}" rx="6"/><text class="lane" x="10" y="${y + 19}">${escapeHtml(name)}</text><text class="note" x="10" y="${y + 33}">${escapeHtml(note)}</text>`;
}

function tick(label: string, at: number, height: number): string {
  const x = at.toFixed(1);
  return `<line class="tick" x1="${x}" x2="${x}" y1="${TOP - 6}" y2="${height - 6}"/><text class="tick" x="${x}" y="${TOP - 12}">${label}</text>`;
}

function bar(span: Span, layout: Layout, x: (at: number) => number, y: number): string {
  const left = Math.max(x(span.from), layout.left - 2);
  const width = Math.max(1.5, Math.min(x(span.to), layout.width - RIGHT) - left - 0.5);
  const ms = span.to - span.from;
  const took = tookText(ms);
  const maxLetters = Math.floor((width - 12) / LETTER);
  const full = `${span.label} · ${took}`;
  const text =
    [full, span.label].find((one) => one.length <= maxLetters) ??
    (maxLetters >= 5 ? `${span.label.slice(0, maxLetters - 1)}…` : '');
  const shown =
    text === '' ? '' : `<text class="bar" x="${(left + 6).toFixed(1)}" y="${y + 16}">${escapeHtml(text)}</text>`;
  const title = `${span.lane}: ${span.label}\n${span.op}, ${took}${span.failed ? ', failed' : ''}`;
  return `<g><title>${escapeHtml(title)}</title><rect class="bar ${opClass(span)}" x="${left.toFixed(1)}" y="${y}" width="${width.toFixed(1)}" height="${BAR_HEIGHT}" rx="3"/>${shown}</g>`;
}

function tookText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 120_000 ? `${(ms / 1_000).toFixed(2)} s` : `${Math.round(ms / 60_000)} min`;
}

function moment(mark: Mark, at: number, laneTop: number, height: number): string {
  const x = at.toFixed(1);
  const title = `<title>${escapeHtml(mark.label)}</title>`;
  if (mark.loud) {
    return `<g class="loud">${title}<line x1="${x}" x2="${x}" y1="${TOP - 4}" y2="${height - 6}"/><circle cx="${x}" cy="${TOP - 4}" r="4"/></g>`;
  }
  return `<g class="mark">${title}<circle cx="${x}" cy="${laneTop + LANE_HEIGHT - 7}" r="2.4"/></g>`;
}

/**
 * Returns the ticks' offsets in milliseconds. Their interval is a round time that fits at most `maxSteps` times into
 * `lengthMs`, but is never longer than 6 hours.
 */
function tickTimes(lengthMs: number, maxSteps: number): number[] {
  const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000, 600_000];
  const step = [...steps, 900_000, 7_200_000].find((ms) => Math.floor(lengthMs / ms) <= maxSteps) ?? 21_600_000;
  return Array.from({ length: Math.floor(lengthMs / step) + 1 }, (_, at) => at * step);
}
