/**
 * Prints a command's answer to stdout, and notices to stderr. Names, notes and reasons are untrusted, so each line is
 * stripped of everything that could control a terminal, except the colours added here. Colour is never the only carrier
 * of a meaning.
 */
import { escapeCharacter } from '@reelhost/daemon/log/log-output';
import { cellsOf, firstCells } from './cells.js';

/** Control characters, and the marks that turn the direction of text or break a line. */
const OBEYED = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu;
/**
 * A marker that stands for the start of a colour code until the line is written. It is random, so that untrusted text
 * cannot contain it.
 */
const STYLE = `\u0000${Math.random()}`;

type Paint = (text: string) => string;

/** The colour functions; each returns its text unchanged where there is no colour. They cannot be nested. */
export type Colors = Readonly<Record<'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'cyan' | 'inverse', Paint>>;

/** The value of `--color` and `--no-color`; undefined when neither was given. */
export type ColorFlag = boolean | undefined;

/**
 * Decides whether to use colour. The flag comes first, then NO_COLOR and FORCE_COLOR, and then whether the stream is a
 * terminal other than TERM=dumb.
 */
export function useColor(stream: { isTTY?: boolean }, flag: ColorFlag, env: NodeJS.ProcessEnv = process.env): boolean {
  if (flag !== undefined) return flag;
  if (env['NO_COLOR'] !== undefined && env['NO_COLOR'] !== '') return false;
  const forced = env['FORCE_COLOR'];
  if (forced !== undefined && forced !== '' && forced !== '0') return true;
  return stream.isTTY === true && env['TERM'] !== 'dumb';
}

/** Colours for a stream. */
export function colorsFor(stream: { isTTY?: boolean }, flag: ColorFlag): Colors {
  const isOn = useColor(stream, flag);
  const paint = (begin: number, end: number): Paint => {
    return (text) => (isOn ? `${STYLE}${begin}m${text}${STYLE}${end}m` : text);
  };
  return {
    ...{ bold: paint(1, 22), dim: paint(2, 22), inverse: paint(7, 27) },
    ...{ red: paint(31, 39), green: paint(32, 39), yellow: paint(33, 39), cyan: paint(36, 39) },
  };
}

/**
 * Whether lines may be redrawn in place. The stream must be a terminal that can move its cursor, and `CI` must be unset
 * or empty.
 */
export function canRedraw(stream: { isTTY?: boolean }, env: NodeJS.ProcessEnv = process.env): boolean {
  return stream.isTTY === true && env['TERM'] !== 'dumb' && (env['CI'] === undefined || env['CI'] === '');
}

/**
 * Makes a line safe for a terminal, and cuts it to `columns` cells. Line breaks and tabs become spaces, other control
 * characters are removed, and the `STYLE` markers become colour codes.
 */
export function printable(line: string, columns = Number.POSITIVE_INFINITY): string {
  let left = columns;
  const parts = line.split(STYLE).map((part, at) => {
    const codeLength = at === 0 ? 0 : part.indexOf('m') + 1;
    const shown = part
      .slice(codeLength)
      .replace(/\r?\n|[\t\r]/g, ' ')
      .replace(OBEYED, '');
    const cut = firstCells(shown, left);
    if (Number.isFinite(left)) left = cut === shown ? left - cellsOf(cut) : 0;
    return part.slice(0, codeLength) + cut;
  });
  return parts.join('\u001b[');
}

/** Emoji joiners, variation selectors and skin tones. Terminals disagree on the width of emoji that contain them. */
const EMOJI_PARTS = /\p{Cf}|\p{Variation_Selector}|\p{Emoji_Modifier}/gu;

/** Turns untrusted text into one line of a predictable width and without control characters, as a column needs. */
export function plain(text: string): string {
  return printable(text).replace(EMOJI_PARTS, '');
}

/** The assumed width of a terminal that reports none. */
const COLUMNS = 80;

/** Returns the terminal's width, or infinity if standard output is not a terminal. */
export function lineWidth(): number {
  return process.stdout.isTTY ? process.stdout.columns || COLUMNS : Number.POSITIVE_INFINITY;
}

/** The properties of an output stream that decide how wide a line may be. */
interface Width {
  readonly isTTY?: boolean;
  readonly columns?: number;
}

/**
 * Matches a shell command that a message suggests. The command begins with a known program's name, at the start of a
 * clause or after a colour code. It runs to the end of the clause, ignoring punctuation inside single quotes.
 */
const SUGGESTED_COMMAND =
  /(?<=^|[:;] |["(]|\[\d+m)((?:reelhost(?= (?!is )[a-z])|chmod|chown|loginctl|rm|sudo|systemctl) (?:'[^']*'|\\'|[^';,")\\]+|,(?! ))+)/;

/**
 * Wraps a sentence for a terminal, leaving space for an indent that the caller writes. Without a terminal it stays one
 * line, which other programs can search. A suggested command stays whole even if it is too wide, because a shell would
 * end it at a line feed.
 */
export function folded(text: string, indent: number, stream: Width = process.stdout): string[] {
  if (stream.isTTY !== true) return [text];
  const words = [''];
  for (const [at, part] of text.split(SUGGESTED_COMMAND).entries()) {
    const [first, ...rest] = at % 2 === 1 ? [part] : part.split(' ');
    words[words.length - 1] += first ?? '';
    for (const word of rest) words.push(word);
  }
  return foldedWords(words, (stream.columns || COLUMNS) - indent);
}

/** Wraps words into lines that are `columns` cells wide, but at least 20. A wider word gets a line of its own. */
export function foldedWords(words: readonly string[], columns: number): string[] {
  const width = Math.max(20, columns);
  const lines: string[] = [];
  for (const word of words) {
    const line = lines.at(-1);
    if (line !== undefined && widthOf(line) + 1 + widthOf(word) <= width) lines[lines.length - 1] = `${line} ${word}`;
    else lines.push(word);
  }
  return lines;
}

/** Returns the width of a line in terminal cells, not counting its colour codes. */
export function widthOf(text: string): number {
  const parts = text.split(STYLE).map((part, at) => cellsOf(part.slice(at === 0 ? 0 : part.indexOf('m') + 1)));
  return parts.reduce((sum, width) => sum + width, 0);
}

/**
 * Makes a line printable, and wraps it if it is too wide for the terminal. Continuation lines are indented past a
 * leading time or name.
 */
export function fitted(line: string, stream: Width): string {
  if (stream.isTTY !== true || widthOf(line) <= (stream.columns || COLUMNS)) return printable(line);
  const head = /^\S* {2,}(?:! )?/.exec(line)?.[0] ?? '';
  const indent = widthOf(head);
  const [first = '', ...rest] = folded(line.slice(head.length), indent, stream);
  return [head + first, ...rest.map((part) => ' '.repeat(indent) + part)].map((part) => printable(part)).join('\n');
}

/** Prints a command's answer to standard output. Each argument is one line. */
export function print(...lines: readonly string[]): void {
  process.stdout.write(lines.map((line) => `${fitted(line, process.stdout)}\n`).join(''));
}

/** Writes one JSON document, on one line if it is one of many. Characters that could control a terminal are escaped. */
export function printJson(value: unknown, isOneOfMany = false): void {
  printJsonText(JSON.stringify(value, null, isOneOfMany ? 0 : 2));
}

/**
 * Like {@link printJson}, but appends the member `result` from JSON text, because parsing it would round large
 * integers.
 */
export function printJsonWithResult(value: object, resultJson: string, isOneOfMany = false): void {
  const head = JSON.stringify(value, null, isOneOfMany ? 0 : 2)
    .slice(0, -1)
    .trimEnd();
  const result = oneLineJson(resultJson);
  printJsonText(isOneOfMany ? `${head},"result":${result}}` : `${head},\n  "result": ${result}\n}`);
}

/** Removes tabs and line breaks, which in valid JSON occur only between tokens. */
export function oneLineJson(text: string): string {
  return text.replace(/[\t\r\n]/g, '');
}

/**
 * Prints JSON text, and escapes the characters that could control a terminal. The text must have no tabs or carriage
 * returns between its tokens, because those would be escaped too.
 */
export function printJsonText(text: string): void {
  const safe = text.replace(OBEYED, (character) => (character === '\n' ? character : escapeCharacter(character)));
  process.stdout.write(`${safe}\n`);
}

/** Prints a notice to standard error, and keeps its line feeds. */
export function printNotice(text: string): void {
  process.stderr.write(
    `${text
      .split('\n')
      .map((line) => fitted(line, process.stderr))
      .join('\n')}\n`,
  );
}
