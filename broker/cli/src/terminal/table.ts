/** Tables for a terminal. */

const MOST_WIDE = 30;
/** Of a job's title in a heading or a sentence. A command line can be far longer. */
export const TITLE_CHARS = 200;

/** Columns of equal width, two blanks after each; the first line has the heads. */
export function table(heads: readonly string[], rows: readonly (readonly string[])[], mostWide = MOST_WIDE): string[] {
  const lines = [heads, ...rows];
  const widths = heads.map((_, at) =>
    Math.min(
      mostWide,
      lines.reduce((most, line) => Math.max(most, line[at]?.length ?? 0), 0),
    ),
  );
  return lines.map((line) =>
    line.map((cell, at) => `${cut(cell, widths[at] ?? 0).padEnd(widths[at] ?? 0)}  `).join(''),
  );
}

/** Cuts a text that is too long, and shows that. */
export function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, width - 1)}…`;
}
