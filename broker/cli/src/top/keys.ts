/** Turns terminal input into key names. Unknown sequences and pasted text give no key, so they cannot confirm anything. */

/** A character, or the name of a special key such as `up` or `enter`. */
export type Key = string;

/** The state between two reads: an incomplete escape sequence, and whether a paste is in progress. */
export interface KeyReader {
  readonly partial: string;
  readonly isPasting: boolean;
}

export const NO_INPUT: KeyReader = { partial: '', isPasting: false };

const ESC = '\u001b';
const SEQUENCE = /^(?:\[[ -?]{0,32}[@-~]|O[@-~]|[ -NP-Z\\-~])/;
const PARTIAL = /^(?:\[[ -?]{0,32}|O)$/;
const NAMES = new Map(
  Object.entries({
    up: ['[A', 'OA'],
    down: ['[B', 'OB'],
    home: ['[H', 'OH', '[1~', '[7~'],
    end: ['[F', 'OF', '[4~', '[8~'],
    pageUp: ['[5~'],
    pageDown: ['[6~'],
  }).flatMap(([name, codes]) => codes.map((code) => [code, name] as const)),
);
const CONTROLS = new Map(Object.entries({ '\r': 'enter', '\n': 'enter', '\u007f': 'backspace', '\b': 'backspace' }));

export function readKeys(reader: KeyReader, input: string): { readonly reader: KeyReader; readonly keys: Key[] } {
  let { isPasting } = reader;
  let partial = '';
  const keys: Key[] = [];
  const pieces = (reader.partial + input).split(ESC);
  for (const [at, piece] of pieces.entries()) {
    const code = at === 0 ? '' : (SEQUENCE.exec(piece)?.[0] ?? '');
    // Keep an incomplete sequence for the next read. A lone ESC is the Escape key, except within a paste, where it may
    // begin the sequence that ends the paste.
    if (at > 0 && at === pieces.length - 1 && (PARTIAL.test(piece) || (piece === '' && isPasting))) {
      partial = ESC + piece;
      break;
    }
    if (code === '[200~' || code === '[201~') isPasting = code === '[200~';
    if (isPasting) continue;
    const name = at > 0 && code === '' ? 'escape' : NAMES.get(code);
    if (name !== undefined) keys.push(name);
    for (const character of piece.slice(code.length)) keys.push(CONTROLS.get(character) ?? character);
  }
  return { reader: { partial, isPasting }, keys };
}
