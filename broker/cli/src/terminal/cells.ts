/** Measures and slices text in terminal cells, by code point as `wcwidth` does. The text has no colours. */

const ASCII = /^[ -~]*$/;
const ZERO_WIDTH = /[\p{Mn}\p{Me}\p{Cf}\p{Cc}\u1160-\u11ff]/u;
/**
 * Matches the characters that take two cells: East Asian Wide and Fullwidth characters, and emoji. Regional indicators,
 * the letters of a flag emoji, are excluded because each takes one cell.
 */
const WIDE =
  /(?!\p{Regional_Indicator})[\p{Emoji_Presentation}\u1100-\u115f\u2329\u232a\u2e80-\u303e\u3041-\ua4cf\ua960-\ua97f\uac00-\ud7a3\uf900-\ufaff\ufe10-\ufe19\ufe30-\ufe6f\uff01-\uff60\uffe0-\uffe6\u{16fe0}-\u{1b2ff}\u{1f200}-\u{1f265}\u{20000}-\u{3fffd}]/u;

function cellsOfCharacter(character: string): number {
  if (character >= ' ' && character <= '~') return 1;
  if (ZERO_WIDTH.test(character)) return character === '\u00ad' ? 1 : 0;
  return WIDE.test(character) ? 2 : 1;
}

export function cellsOf(text: string): number {
  if (ASCII.test(text)) return text.length;
  let cells = 0;
  for (const character of text) cells += cellsOfCharacter(character);
  return cells;
}

/** The longest prefix that fits. */
export function firstCells(text: string, cells: number): string {
  if (text.length * 2 <= cells) return text;
  let [left, end] = [cells, 0];
  for (const character of text) {
    left -= cellsOfCharacter(character);
    if (left < 0) break;
    end += character.length;
  }
  return text.slice(0, end);
}

/** The longest suffix that fits. */
export function lastCells(text: string, cells: number): string {
  return text.slice(text.length - firstCells([...text].reverse().join(''), cells).length);
}

export function padCells(text: string, cells: number): string {
  return text + ' '.repeat(Math.max(0, cells - cellsOf(text)));
}
