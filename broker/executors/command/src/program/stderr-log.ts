/** Turns a program's standard error into log lines and a status line, in bounded memory and log space. */
import { StringDecoder } from 'node:string_decoder';
import { stripVTControlCharacters } from 'node:util';

/** How many lines are logged as they arrive. A noisy program must not rotate other jobs out of the host's log. */
export const HEAD_LINES = 500;
/** How many of a program's last lines, beyond the first HEAD_LINES, are logged when it ends. */
export const TAIL_LINES = 100;
export const MAX_LINE_CHARACTERS = 1_000;
/**
 * Once a program has written and erased this many lines, as a progress bar does, `#skipMiddle` drops lines even if
 * fewer than HEAD_LINES have been logged.
 */
const MAX_WIPED_LINES = 5_000;
const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;
const NOT_BLANK = /\S/g;

export class StderrLog {
  readonly #decoder = new StringDecoder('utf8');
  readonly #log: (line: string) => void;
  readonly #tail: string[] = [];
  #lines = 0;
  #wiped = 0;
  #line = '';
  #latest = '';
  /** After a carriage return the next text replaces the line, as a progress bar does on a terminal. */
  #isRewound = false;

  constructor(log: (line: string) => void) {
    this.#log = log;
  }

  /** The last line that is not blank, complete or not. */
  get latest(): string {
    return printable(this.#latest).trim();
  }

  /**
   * Processes a chunk of output. It skips runs of blank lines and carriage returns at once, so that they cannot stall
   * the thread that all tasks share.
   */
  feed(chunk: Buffer): void {
    const text = this.#decoder.write(this.#skipMiddle(chunk));
    let at = 0;
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', at)) {
      this.#add(text.slice(at, end));
      this.#endLine();
      NOT_BLANK.lastIndex = end;
      at = text.lastIndexOf('\n', NOT_BLANK.exec(text)?.index ?? text.length) + 1;
    }
    this.#add(text.slice(at));
  }

  end(): void {
    this.#endLine();
    const omitted = this.#lines - HEAD_LINES - this.#tail.length;
    if (omitted > 0) this.#log(`[${omitted} lines omitted]`);
    for (const line of this.#tail) this.#log(printable(line));
  }

  /**
   * Once the program has printed many lines, returns only the last TAIL_LINES lines of `chunk`, and merely counts the
   * earlier ones. Decoding lines that are not logged would slow a noisy program down.
   */
  #skipMiddle(chunk: Buffer): Buffer {
    if (this.#lines < HEAD_LINES && this.#wiped < MAX_WIPED_LINES) return chunk;
    let start = chunk.length;
    for (let kept = 0; kept <= TAIL_LINES && start > 0; kept++) start = chunk.lastIndexOf(LINE_FEED, start - 1);
    if (start <= 0) return chunk;
    for (let at = 0; at <= start; at++) if (chunk[at] === LINE_FEED) this.#lines += 1;
    this.#decoder.end();
    this.#line = '';
    this.#tail.length = 0;
    return chunk.subarray(start + 1);
  }

  /**
   * Adds `text`, which has no line feed, to the current line. The visible text is processed before its trailing white
   * space, so that `latest` records it even if a carriage return and spaces then erase the line.
   */
  #add(text: string): void {
    const visible = text.trimEnd();
    this.#write(visible);
    this.#write(text.slice(visible.length));
    if (visible !== '' && this.#line.trim() === '') this.#wiped += 1;
  }

  #write(text: string): void {
    let end = text.length;
    while (end > 0 && text.charCodeAt(end - 1) === CARRIAGE_RETURN) end--;
    if (end > 0) {
      const start = text.lastIndexOf('\r', end - 1) + 1;
      this.#line = ((this.#isRewound || start > 0 ? '' : this.#line) + text.slice(start, end)).slice(
        0,
        MAX_LINE_CHARACTERS,
      );
      this.#isRewound = false;
      if (this.#line.trim() !== '') this.#latest = this.#line;
    }
    if (end < text.length) this.#isRewound = true;
  }

  #endLine(): void {
    const line = this.#line;
    this.#line = '';
    if (line.trim() === '') return;
    this.#lines += 1;
    if (this.#lines <= HEAD_LINES) this.#log(printable(line));
    else if (this.#tail.push(line) > TAIL_LINES) this.#tail.shift();
  }
}

function printable(line: string): string {
  return stripVTControlCharacters(line).replace(/(?!\t)[\p{Cc}\p{Surrogate}]/gu, '');
}
