/** Turns the end of a job's output into rows of text without escape sequences or control characters. */
import { cellsOf, firstCells } from '../terminal/cells.js';
import { plain } from '../terminal/terminal.js';

const ESC = '\u001b';
/** Matches what follows ESC: a CSI sequence, a string such as a title or a link, or a short sequence. */
const SEQUENCE = /^(?:\[[ -?]{0,256}[@-~]?|[\]PX^_]\P{Cc}{0,4096}|[ -/]{0,4}[0-~])/u;
const TAB_STOP = 8;

/** The last `count` rows, or fewer. Long lines are wrapped. */
export function outputRows(text: string, columns: number, count: number): string[] {
  const reversed: string[] = [];
  let end = text.endsWith('\n') ? text.length - 1 : text.length;
  while (text !== '' && end >= 0 && reversed.length < count) {
    const start = end === 0 ? 0 : text.lastIndexOf('\n', end - 1) + 1;
    for (const row of wrap(visible(text.slice(start, end)), columns).reverse()) reversed.push(row);
    end = start - 1;
  }
  return reversed.slice(0, count).reverse();
}

/**
 * Returns the visible text of a line. If carriage returns have redrawn it, as in a progress bar, the last version
 * stays.
 */
function visible(line: string): string {
  const bare = line
    .split(ESC)
    .map((piece, at) => (at === 0 ? piece : piece.replace(SEQUENCE, '')))
    .join('');
  const last = bare.split('\r').findLast((version) => version !== '') ?? '';
  const fields = last.split('\t').map(plain);
  return fields.map((field, at) => (at === fields.length - 1 ? field : padToTabStop(field))).join('');
}

function padToTabStop(field: string): string {
  return field + ' '.repeat(TAB_STOP - (cellsOf(field) % TAB_STOP));
}

function wrap(line: string, columns: number): string[] {
  const rows: string[] = [];
  let rest = line;
  do {
    // Take at least two cells, so that any character fits and the loop advances.
    const row = firstCells(rest, Math.max(2, columns));
    rows.push(row);
    rest = rest.slice(row.length);
  } while (rest !== '');
  return rows;
}
