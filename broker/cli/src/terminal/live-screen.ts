/**
 * A screen that is drawn again and again, and ends with q or Ctrl-C. It leaves the terminal and its history as they
 * were, whatever ends the process. Only a kill -9 cannot be helped.
 */
import { printable } from './terminal.js';

/** The other screen, without cursor; a line that is too wide is cut. */
const BEGIN = '\u001b[?1049h\u001b[?25l\u001b[?7l';
const END = '\u001b[?7h\u001b[?25h\u001b[?1049l';
const QUIT = /[qQ\u0003\u0004]/;

export class LiveScreen {
  readonly #onQuit: () => void;
  #lines: readonly string[] = [];

  /** @param onQuit the person wants to leave */
  constructor(onQuit: () => void) {
    this.#onQuit = onQuit;
    process.stdout.write(BEGIN);
    process.once('exit', this.#restore);
    process.stdout.on('resize', this.#draw);
    if (process.stdin.isTTY === true) process.stdin.setRawMode(true).setEncoding('utf8').on('data', this.#onKey);
  }

  /** Overwrites the screen with as many of these lines as fit, the first ones first. */
  draw(lines: readonly string[]): void {
    this.#lines = lines;
    this.#draw();
  }

  close(): void {
    process.off('exit', this.#restore);
    process.stdout.off('resize', this.#draw);
    process.stdin.off('data', this.#onKey).pause();
    this.#restore();
  }

  readonly #draw = (): void => {
    const { rows = 24, columns = 80 } = process.stdout;
    const shown = this.#lines.slice(0, rows).map((line) => `${printable(line, columns)}\u001b[K`);
    process.stdout.write(`\u001b[H${shown.join('\r\n')}\u001b[J`);
  };

  readonly #onKey = (keys: string): void => {
    if (QUIT.test(keys)) this.#onQuit();
  };

  readonly #restore = (): void => {
    if (process.stdin.isTTY === true) process.stdin.setRawMode(false);
    process.stdout.write(END);
  };
}
