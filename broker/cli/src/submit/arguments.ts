/** Reads the arguments of jobs as a user typed or saved them. They stay text, so large integers keep their digits. */
import { createReadStream } from 'node:fs';
import { type RawJson, raw } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatBytes } from '../terminal/amounts.js';

/** The arguments of one job of a batch. */
export interface ArgumentLine {
  readonly line: number;
  readonly args: RawJson;
}

/** The size of the input is limited, because a batch is validated in memory before its first job is submitted. */
const MAX_INPUT_BYTES = 64 * 1_048_576;
const MAX_ERRORS_SHOWN = 5;
const EXCERPT_CHARS = 30;
const LINE_END = /\r\n|[\r\n]/;

const HAS_NUL = 'it is not UTF-8 text, because it has NUL bytes; save it as UTF-8, and use find without -print0';
/** The reasons why an input cannot be read, by error code. */
const READ_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file',
  EISDIR: 'it is a folder',
  ERR_ENCODING_INVALID_ENCODED_DATA: 'it is not UTF-8; save it as UTF-8',
};

const HINTS: readonly (readonly [found: RegExp, hint: string])[] = [
  [/^['\u2018-\u201f]/, 'JSON takes straight double quotes'],
  [/^-?(?:Infinity|NaN)\b/, 'JSON has no Infinity or NaN, although Python writes them; use a number or a string'],
  [/^(?:True|False|None)/, 'JSON has true, false and null'],
  [/^\p{L}/u, 'keys and strings need double quotes; in a shell, put single quotes around the JSON'],
  [/^\\/, 'write a backslash as \\\\'],
  [/^[#/]/, 'JSON has no comments'],
  [/^[\u00a0\u200b\u202f\u3000]/, 'this is not an ordinary space'],
];

/** Reads a job's arguments from a JSON object, or from standard input for `-`. @throws CommandError usage */
export async function readArguments(operand = '{}'): Promise<RawJson> {
  return parseArguments(operand === '-' ? await readInput('-') : operand);
}

/**
 * Parses one JSON object. `firstLine` is its line number in a file.
 * @throws CommandError usage, with the line and column of a syntax error
 */
export function parseArguments(text: string, firstLine?: number): RawJson {
  const where = firstLine === undefined ? '' : `line ${firstLine}: `;
  let args: RawJson;
  try {
    args = raw(text);
  } catch (cause) {
    const { at, reason = '', message } = cause as Error & { at?: number; reason?: string };
    const problem = at === undefined ? `${where}${message}` : syntaxError(text, at, reason, firstLine ?? 1);
    throw new CommandError(ExitCode.usage, problem, { cause });
  }
  if (text.trimStart().startsWith('{')) return args;
  throw new CommandError(ExitCode.usage, `${where}the arguments must be a JSON object, such as {"file":"a.wav"}`);
}

export function isJsonObject(text: string): boolean {
  try {
    parseArguments(text);
    return true;
  } catch {
    return false;
  }
}

function syntaxError(text: string, atByte: number, reason: string, firstLine: number): string {
  const before = Buffer.from(text).toString('utf8', 0, atByte);
  const lines = before.split(LINE_END);
  const left = [...(lines.at(-1) ?? '').replaceAll('\t', ' ')];
  const [right = ''] = text.slice(before.length, before.length + EXCERPT_CHARS).split(LINE_END);
  const shown = left.slice(-EXCERPT_CHARS);
  const hasTrailingComma = /^,\s*$/.test(right) || (/^[}\]]/.test(right) && before.trimEnd().endsWith(','));
  const hint = hasTrailingComma ? 'remove the trailing comma' : HINTS.find(([found]) => found.test(right))?.[1];
  const position = `line ${firstLine + lines.length - 1}, column ${left.length + 1}`;
  return [
    `invalid JSON at ${position}: ${reason.replaceAll('_', ' ')}${hint === undefined ? '' : ` (${hint})`}`,
    `  ${shown.join('')}${right}`,
    `  ${' '.repeat(shown.length)}^`,
  ].join('\n');
}

/** Counts the lines that are not blank. Unlike parsing, this keeps nothing in memory. */
export function countJobs(text: string): number {
  let jobs = 0;
  for (const line = /\S[^\r\n]*/g; line.test(text); ) jobs += 1;
  return jobs;
}

/** Yields each line that is not blank, with its number. It builds no array, because millions of lines may be blank. */
export function* filledLines(text: string): Generator<readonly [line: number, text: string]> {
  let line = 1;
  for (const [piece] of text.matchAll(/\r\n|[\r\n]|[^\r\n]+/g)) {
    if (piece[0] === '\n' || piece[0] === '\r') line += 1;
    else if (piece.trim() !== '') yield [line, piece];
  }
}

/** Parses JSON Lines, and skips blank lines. @throws CommandError usage, which names the first bad lines */
export function parseArgumentLines(text: string): ArgumentLine[] {
  const batch: ArgumentLine[] = [];
  const errors: string[] = [];
  for (const [line, json] of filledLines(text)) {
    try {
      // Remove a byte order mark from every line, because concatenated files can have one in the middle.
      batch.push({ line, args: parseArguments(json.replace(/^\ufeff/, '').trimEnd(), line) });
    } catch (error) {
      if (errors.push((error as Error).message) === MAX_ERRORS_SHOWN) break;
    }
  }
  if (errors.length === 0) return batch;
  const start = text.trimStart();
  const filter = start.startsWith('[') ? "'.[]'" : /^\{ *[\r\n]/.test(start) ? '.' : undefined;
  const advice = `--jsonl takes one JSON object per line; convert the file with: jq -c ${filter}`;
  const shown = filter === undefined ? errors : [errors[0], advice];
  throw new CommandError(ExitCode.usage, [...shown, 'No job was submitted.'].join('\n'));
}

/** Reads a file, or standard input for `-`, as UTF-8 without a byte order mark. @throws CommandError usage */
export async function readInput(file: string): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of (file === '-' ? process.stdin : createReadStream(file)) as AsyncIterable<Buffer>) {
      size += chunk.length;
      if (size > MAX_INPUT_BYTES) throw new RangeError(`it is larger than ${formatBytes(MAX_INPUT_BYTES)}; split it`);
      chunks.push(chunk);
    }
    const text = new TextDecoder('utf-8', { fatal: true }).decode(Buffer.concat(chunks));
    if (text.includes('\0')) throw new RangeError(HAS_NUL);
    return text;
  } catch (cause) {
    throw unreadable(file, cause);
  }
}

export function unreadable(file: string, cause: unknown): CommandError {
  const { code = '', message } = cause as NodeJS.ErrnoException;
  const why = READ_PROBLEMS[code] ?? message;
  return new CommandError(ExitCode.usage, `cannot read ${file === '-' ? 'standard input' : file}: ${why}`, { cause });
}
