/**
 * Draws a full screen that updates in place. It restores the terminal and its scrollback whatever ends or stops the
 * process, except SIGKILL and SIGSTOP.
 */
import { printable, widthOf } from './terminal.js';

/** Switches to the alternate screen, hides the cursor, turns off line wrapping, and turns on bracketed paste. */
const BEGIN = '\u001b[?1049h\u001b[?25l\u001b[?7l\u001b[?2004h';
const END = '\u001b[?2004l\u001b[?7h\u001b[?25h\u001b[?1049l';
const [CTRL_C, CTRL_D, CTRL_Z] = ['\u0003', '\u0004', '\u001a'];
const FATAL_SIGNALS = ['SIGHUP', 'SIGQUIT'] as const;

export interface ScreenEvents {
  /** Called for Ctrl-C, Ctrl-D, or the end of the input. */
  readonly quit: () => void;
  /** Receives any other input, as the terminal sends it. */
  readonly input: (text: string) => void;
  /** Called when the window's size changes. By default, the lines of the latest `draw` are drawn again. */
  readonly resize?: () => void;
}

export function screenSize(): { readonly columns: number; readonly rows: number } {
  return { columns: process.stdout.columns || 80, rows: process.stdout.rows || 24 };
}

export class LiveScreen {
  #lines: readonly string[] = [];
  #isShown = false;

  constructor(private readonly events: ScreenEvents) {
    this.#listen('on');
    this.#show();
  }

  /** Overwrites the screen with these lines. Lines beyond the last row are dropped. */
  draw(lines: readonly string[]): void {
    this.#lines = lines;
    if (!this.#isShown) return;
    const { rows, columns } = screenSize();
    // Erase the rest of a row only after a short line. After a full line the cursor stays on the last cell, so the
    // erase would remove the line's last character.
    const shown = lines
      .slice(0, rows)
      .map((line) => `${printable(line, columns)}${widthOf(line) < columns ? '\u001b[K' : ''}`);
    const rest = shown.length < rows ? `\u001b[${shown.length + 1}H\u001b[J` : '';
    process.stdout.write(`\u001b[H${shown.join('\r\n')}${rest}`);
  }

  close(): void {
    this.#restore();
    this.#listen('off');
    process.stdin.pause();
  }

  #listen(how: 'on' | 'off'): void {
    process[how]('exit', this.#restore)[how]('SIGTSTP', this.#onStop)[how]('SIGCONT', this.#onContinue);
    for (const signal of FATAL_SIGNALS) process[how](signal, this.#onFatal);
    process.stdout[how]('resize', this.#onResize);
    if (process.stdin.isTTY !== true) return;
    process.stdin.setEncoding('utf8')[how]('data', this.#onInput);
    for (const event of ['end', 'error']) process.stdin[how](event, this.events.quit);
  }

  #show(): void {
    // Set raw mode first. If this process is in the background, the terminal then stops it before it draws anything.
    setRawMode(true);
    this.#isShown = true;
    process.stdout.write(BEGIN);
  }

  readonly #restore = (): void => {
    if (!this.#isShown) return;
    this.#isShown = false;
    setRawMode(false);
    process.stdout.write(END);
  };

  readonly #onInput = (text: string): void => {
    if (text.includes(CTRL_C) || text.includes(CTRL_D)) this.events.quit();
    // Stop the whole process group, including wrappers such as npx, as the terminal would.
    else if (text.includes(CTRL_Z)) this.#stop(0);
    else this.events.input(text);
  };

  readonly #onResize = (): void => (this.events.resize ? this.events.resize() : this.draw(this.#lines));

  readonly #onStop = (): void => this.#stop(process.pid);

  #stop(pid: number): void {
    this.#restore();
    process.off('SIGTSTP', this.#onStop).kill(pid, 'SIGTSTP');
    // This line runs after SIGCONT, or at once if the kernel discarded SIGTSTP because no shell does job control.
    process.on('SIGTSTP', this.#onStop);
    this.#onContinue();
  }

  /**
   * Restores the screen after SIGCONT. The shell has reset the terminal's mode, and the window may have another size.
   */
  readonly #onContinue = (): void => {
    setRawMode(false);
    if (this.#isShown) setRawMode(true);
    else this.#show();
    this.draw(this.#lines);
    process.kill(process.pid, 'SIGWINCH');
  };

  readonly #onFatal = (signal: NodeJS.Signals): void => {
    this.close();
    process.kill(process.pid, signal);
  };
}

function setRawMode(isRaw: boolean): void {
  if (process.stdin.isTTY === true && !process.stdin.destroyed) process.stdin.setRawMode(isRaw);
}
