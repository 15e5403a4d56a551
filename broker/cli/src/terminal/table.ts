/** Lays out tables and shortens texts for a terminal. */
import { cellsOf, firstCells, lastCells, padCells } from './cells.js';

const MAX_COLUMN_WIDTH = 30;
/** Matches the lone surrogate at the start of a text that was sliced in the middle of a surrogate pair. */
const HALF_PAIR = /^\p{Surrogate}/u;
/** The maximum length of a job's title in a heading or a sentence. A command line can be far longer. */
export const TITLE_CHARS = 200;

/** Returns the lines of a table with aligned columns, starting with the headings. Two spaces follow each column. */
export function table(
  heads: readonly string[],
  rows: readonly (readonly string[])[],
  maxWidth = MAX_COLUMN_WIDTH,
): string[] {
  const lines = [heads, ...rows];
  const widths = heads.map((_, at) =>
    Math.min(
      maxWidth,
      lines.reduce((widest, line) => Math.max(widest, cellsOf(line[at] ?? '')), 0),
    ),
  );
  return lines.map((line) =>
    line.map((cell, at) => `${padCells(cut(cell, widths[at] ?? 0), widths[at] ?? 0)}  `).join(''),
  );
}

/** Truncates a text that is wider than `width`, and ends it with an ellipsis. */
export function cut(text: string, width: number): string {
  return cellsOf(text) <= width ? text : `${firstCells(text, width - 1)}…`;
}

/**
 * Maps each text to a form that fits `width`, cut in the middle. If several texts would then look the same, their short
 * forms show the part where they start to differ.
 */
export function shorten(texts: readonly string[], width: number): Map<string, string> {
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
      return group.map((text) => [
        text,
        cut(`${firstCells(text, head)}…${text.slice(from).replace(HALF_PAIR, '')}`, width),
      ]);
    }),
  );
}

/** Shortens a text in the middle, because similar commands tend to differ in their last arguments. */
function cutMiddle(text: string, width: number): string {
  if (cellsOf(text) <= width) return text;
  const head = Math.floor(width / 2);
  return `${firstCells(text, head)}…${lastCells(text, width - head - 1)}`;
}
