/** The columns of `jobs` before the result. Only a terminal's width cuts anything. */
import { cellsOf, padCells } from '../terminal/cells.js';
import { shorten, table } from '../terminal/table.js';

const HEADS = ['when', 'job', 'what', 'took'] as const;
const GAP = 2;
const MIN_WHAT_WIDTH = 16;
/** Where both are too long, the result gets this share of the room. */
const RESULT_SHARE = 1 / 3;
/** Off a terminal, a longer text does not widen the other rows. */
const MAX_PADDED_WIDTH = 100;

export type JobRow = Readonly<Record<(typeof HEADS)[number] | 'result', string>>;

/** The first line has the heads. `columns` is infinite off a terminal. */
export function jobTable(rows: readonly JobRow[], columns: number): string[] {
  const widest = (key: keyof JobRow): number =>
    rows.reduce((most, row) => Math.max(most, cellsOf(row[key])), key.length);
  const room = columns - widest('when') - widest('job') - widest('took') - HEADS.length * GAP;
  const most = Math.max(MIN_WHAT_WIDTH, room - Math.min(widest('result'), Math.floor(room * RESULT_SHARE)));
  const width = Math.min(widest('what'), Number.isFinite(most) ? most : MAX_PADDED_WIDTH);
  const before = table(
    ['when', 'job'],
    rows.map(({ when, job }) => [when, job]),
    Number.POSITIVE_INFINITY,
  );
  const tookWidth = widest('took');
  const short = shorten(['what', ...rows.map(({ what }) => what)], most);
  return [{ what: 'what', took: 'took' }, ...rows].map(
    ({ what, took }, at) => `${before[at]}${padCells(short.get(what) ?? what, width)}  ${took.padEnd(tookWidth)}  `,
  );
}
