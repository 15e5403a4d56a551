/** The columns of `jobs` before the result. Only a terminal's width cuts anything. */
import { cut, table } from '../terminal/table.js';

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
  const widest = (key: keyof JobRow): number => rows.reduce((most, row) => Math.max(most, row[key].length), key.length);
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
    ({ what, took }, at) => `${before[at]}${(short.get(what) ?? what).padEnd(width)}  ${took.padEnd(tookWidth)}  `,
  );
}

/** Maps each text to a short form. Texts that would look the same show the place where they start to differ. */
function shorten(texts: readonly string[], width: number): Map<string, string> {
  const alike = new Map<string, string[]>();
  for (const text of new Set(texts)) {
    const short = cutMiddle(text, width);
    alike.set(short, [...(alike.get(short) ?? []), text]);
  }
  return new Map(
    [...alike].flatMap(([short, group]): [string, string][] => {
      const [first = ''] = group;
      if (group.length === 1) return [[first, short]];
      let same = 0;
      while (group.every((text) => text[same] === first[same])) same++;
      const head = Math.floor(width / 4);
      const from = Math.max(first.lastIndexOf(' ', same - head) + 1, same - head * 2, head);
      return group.map((text) => [text, cut(`${text.slice(0, head)}…${text.slice(from)}`, width)]);
    }),
  );
}

/** Similar commands tend to differ in their last arguments. */
function cutMiddle(text: string, width: number): string {
  if (text.length <= width) return text;
  const head = Math.floor(width / 2);
  return `${text.slice(0, head)}…${text.slice(head + 1 - width)}`;
}
