/** Lays out the columns of `jobs` that precede the result. Text is cut only to fit a terminal. */
import { cellsOf, padCells } from '../terminal/cells.js';
import { shorten, table } from '../terminal/table.js';

const HEADS = ['when', 'job', 'what', 'took'] as const;
const GAP = 2;
const MIN_WHAT_WIDTH = 16;
/** If the `what` and `result` columns do not both fit, the result gets this share of the space. */
const RESULT_SHARE = 1 / 3;
/** Without a terminal, the `what` column is padded to at most this width, so one long text does not widen all rows. */
const MAX_PADDED_WIDTH = 100;

export type JobRow = Readonly<Record<(typeof HEADS)[number] | 'result', string>>;

/** Returns the headings, and then one line for each row. `columns` is infinite without a terminal. */
export function jobTable(rows: readonly JobRow[], columns: number): string[] {
  const widest = (key: keyof JobRow): number =>
    rows.reduce((maxWidth, row) => Math.max(maxWidth, cellsOf(row[key])), key.length);
  const space = columns - widest('when') - widest('job') - widest('took') - HEADS.length * GAP;
  const maxWidth = Math.max(MIN_WHAT_WIDTH, space - Math.min(widest('result'), Math.floor(space * RESULT_SHARE)));
  const width = Math.min(widest('what'), Number.isFinite(maxWidth) ? maxWidth : MAX_PADDED_WIDTH);
  const before = table(
    ['when', 'job'],
    rows.map(({ when, job }) => [when, job]),
    Number.POSITIVE_INFINITY,
  );
  const tookWidth = widest('took');
  const short = shorten(['what', ...rows.map(({ what }) => what)], maxWidth);
  return [{ what: 'what', took: 'took' }, ...rows].map(
    ({ what, took }, at) => `${before[at]}${padCells(short.get(what) ?? what, width)}  ${took.padEnd(tookWidth)}  `,
  );
}
