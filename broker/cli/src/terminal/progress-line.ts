/** Shows a job's progress on standard error. */

import { outageIn } from '@reelhost/daemon/gateway/gateway-outage';
import type { ReportedFacts } from '@reelhost/protocol/internal';
import { FOR_GATEWAY, progressBar, progressText } from './progress-text.js';
import { canRedraw, printable, printNotice, widthOf } from './terminal.js';
import { withoutFigures, withShortIds } from './wait-reasons.js';

/** Without a terminal a line is written this often. */
const PRINT_EVERY_MS = 30_000;
const BAR = 20;
/** The width to which the text is padded, so that the hint after it does not move while the figures change. */
const PADDED_WIDTH = 60;

/** A line on standard error that is redrawn in place. Without a terminal, a plain line is printed periodically. */
export class ProgressLine {
  readonly #redraws = canRedraw(process.stderr);
  #printedAt = 0;
  #drawn = '';
  #noted = '';
  #isHidden = false;
  #printedPaused = false;

  /** @param hint a text at the end of the line that says what the user can do, such as which key to press */
  constructor(
    private readonly name: string,
    private readonly hint: string,
    private readonly afterName = '  ',
  ) {}

  /** Shows a progress report. In the stages `paused` and `waiting`, `detail` is the reason. */
  show(percent: number | undefined, detail: string | undefined, reported?: string, fields: ReportedFacts = {}): void {
    if (outageIn(fields) !== undefined) return this.note(FOR_GATEWAY, FOR_GATEWAY);
    if (reported === 'waiting' && detail !== undefined) return this.note(withShortIds(detail), withoutFigures(detail));
    const isPaused = reported === 'paused';
    const stage = isPaused || reported === 'resumed' ? reported : null;
    const facts = progressText({
      ...fields,
      stage,
      percent: percent ?? null,
      detail: detail ?? null,
      suspended: isPaused,
    });
    if (!this.#redraws) {
      const isDue = isPaused !== this.#printedPaused || (!isPaused && Date.now() - this.#printedAt >= PRINT_EVERY_MS);
      if (this.#isHidden || !isDue) return;
      this.#printedAt = Date.now();
      this.#printedPaused = isPaused;
      return printNotice(`${this.name}${this.afterName}${facts}`);
    }
    const text = `${this.name}${this.afterName}${isPaused ? '' : `${progressBar(percent ?? null, BAR)}  `}${facts}`;
    this.#draw(text, PADDED_WIDTH);
  }

  /**
   * Shows a sentence in place of the bar. Without a terminal, it is skipped if the previous sentence had the same
   * `kind`.
   */
  note(sentence: string, kind: string): void {
    if (this.#redraws) this.#draw(`${this.name}${this.afterName}${sentence}`);
    else if (kind !== this.#noted) printNotice(`${this.name}${this.afterName}${sentence}`);
    this.#noted = kind;
  }

  /** Draws the line. The hint at its end is left out if it does not fit completely. */
  #draw(text: string, paddedWidth = 0): void {
    const columns = (process.stderr.columns || 80) - 1;
    const hint = `  ${this.hint}`;
    const textWidth = columns - hint.length;
    const padding = ' '.repeat(Math.max(0, Math.min(paddedWidth, textWidth) - widthOf(text)));
    const line = widthOf(text) > textWidth ? text : text + padding + hint;
    this.#drawn = `\r${printable(line, columns)}\u001b[K`;
    if (!this.#isHidden) process.stderr.write(this.#drawn);
  }

  /** Hides the line while `write` prints other output, and then redraws it below that output. */
  async around(write: () => Promise<void>): Promise<void> {
    this.clear();
    this.#isHidden = true;
    await write();
    this.#isHidden = false;
    process.stderr.write(this.#drawn);
  }

  /** Erases the progress line, so that other text can be printed in its place. */
  clear(): void {
    if (this.#redraws) process.stderr.write('\r\u001b[K');
  }
}
