/** Prints a watch's events: as sentences for a terminal or `reelhost up`, and otherwise as JSON lines. */

import { basename, extname } from 'node:path';
import type { Notice } from '@reelhost/media';
import type { ReportedFacts } from '@reelhost/protocol/internal';
import { type Confinement, unconfinedWarning } from '../run/confinement.js';
import { formatDuration, formatSize } from '../terminal/amounts.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { print, printJson } from '../terminal/terminal.js';
import type { Skipped } from './scan/folder.js';

/** An event that a watch reports. */
export type WatchEvent =
  | { readonly event: 'watching'; readonly folder: string; readonly out: string; readonly command: string }
  | { readonly event: 'unconfined'; readonly reason: string }
  | { readonly event: 'arrived'; readonly file: string; readonly more: number }
  | { readonly event: 'link' | 'unnamed'; readonly file: string }
  | { readonly event: 'skipped'; readonly file: string; readonly reason: string }
  | ({
      readonly event: 'begins';
      readonly file: string;
      /** The job's id. */
      readonly job: string;
      readonly waiting: number;
      readonly outName?: string;
      /** If an earlier job of the file continues: the steps that it skips, and how to start afresh. */
      readonly note?: string | undefined;
    } & Partial<Confinement>)
  | {
      readonly event: 'done';
      readonly file: string;
      readonly job: string;
      readonly outputs: readonly { readonly path: string; readonly bytes: number }[];
      readonly durationMs: number;
      readonly notices: readonly Notice[];
    }
  | { readonly event: 'done'; readonly file: string; readonly job: string; readonly result: unknown }
  | { readonly event: 'failed'; readonly file: string; readonly job: string; readonly reason: string }
  | { readonly event: 'warning'; readonly file: string; readonly job: string; readonly message: string }
  | { readonly event: 'waiting'; readonly file: string; readonly job: string; readonly reason: string }
  | {
      readonly event: 'held';
      readonly reason: string;
      /** The time until the watch tries again. */
      readonly againInMs: number;
    }
  | { readonly event: 'idle'; readonly done: number; readonly failed: number; readonly skipped: number }
  | { readonly event: 'ends'; readonly running: number }
  | { readonly event: 'markable'; readonly file: string }
  | {
      readonly event: 'marked';
      readonly folder: string;
      readonly out: string;
      readonly command: string;
      /** How many files `--mark-done` has recorded as done, or would with `dryRun`. */
      readonly marked: number;
      readonly skipped: number;
      readonly dryRun: boolean;
    };

/** The events that a terminal shows without a timestamp. */
const UNTIMED: ReadonlySet<WatchEvent['event']> = new Set(['watching', 'ends', 'markable', 'marked']);

/** Returns the reporter that suits these flags and the standard output. */
export function reporterFor({ attached, json }: { readonly attached?: boolean; readonly json?: boolean }): Reporter {
  if (attached === true) return new Reporter('up');
  return new Reporter(process.stdout.isTTY === true && json !== true ? 'terminal' : 'program');
}

export class Reporter {
  #line: ProgressLine | undefined;
  readonly #lastReported = new Map<string, string>();

  /**
   * @param listener who reads the output. A `terminal` gets sentences with timestamps and a progress line.
   *   `reelhost up` gets only the sentences, because it adds its own timestamps. A `program` gets JSON lines
   */
  constructor(private readonly listener: 'terminal' | 'up' | 'program') {}

  report(event: WatchEvent): void {
    if (this.listener === 'program') {
      return printJson({ schema: 'reelhost.watch/1', at: new Date().toISOString(), ...event }, true);
    }
    this.#line?.clear();
    const text = formatEvent(event, this.listener === 'up');
    if (this.listener === 'up' || UNTIMED.has(event.event)) print(text);
    else print(`${new Date().toTimeString().slice(0, 5)}  ${text}`);
    if (!('notices' in event)) return;
    for (const { message } of event.notices)
      print(`${this.listener === 'up' ? event.file : '       note'}: ${message}`);
  }

  /** Records `what` as the last message about the file, and returns whether it differs from the previous one. */
  isNews(file: string, what: string): boolean {
    const isNew = this.#lastReported.get(file) !== what;
    this.#lastReported.set(file, what);
    return isNew;
  }

  forget(file: string): void {
    this.#lastReported.delete(file);
  }

  /** Draws the progress of a file's job, but only on a terminal. */
  progress(file: string, percent: number | undefined, detail: string | undefined, fields: ReportedFacts): void {
    if (this.listener !== 'terminal') return;
    this.#line = new ProgressLine(`${basename(file).slice(0, 16)}`, 'Ctrl-C ends');
    this.#line.show(percent, detail, undefined, fields);
  }
}

/** @param isConfigured whether the watch's settings come from a `[[watch]]` */
export function skippedText({ file, reason }: Skipped, isConfigured = false): string {
  return `${file} is skipped: ${isConfigured ? withKeys(reason) : reason}`;
}

/** Rewords why a file is skipped or has failed for a `[[watch]]`, whose owner writes keys. */
function withKeys(reason: string): string {
  return reason
    .replace(/--subfolders$/, 'subfolders = true')
    .replace(/^--ext|--ext$/, 'the key ext')
    .replace('--allow-damaged encodes', 'allow_damaged = true encodes')
    .replace('--chunk off needs', 'chunk = "off" needs');
}

/**
 * Returns the sentence that describes an event.
 * @param isOfHost whether `reelhost up` runs the watch from a `[[watch]]` table. The user then cannot add `--retry`
 */
function formatEvent(event: WatchEvent, isOfHost: boolean): string {
  switch (event.event) {
    case 'watching':
      return `watching ${event.folder}, ${event.command}${event.out === '' ? '' : `, results go to ${event.out}`}`;
    case 'unconfined':
      return unconfinedWarning(event.reason);
    case 'arrived':
      return `${event.file}${event.more === 0 ? ' has' : ` and ${event.more} more have`} arrived; waiting for writes to finish`;
    case 'link':
      return `${event.file} is a link, so it is skipped; copy the file itself`;
    case 'unnamed':
      return `${event.file} is skipped, because its name is not UTF-8; rename it`;
    case 'skipped':
      return skippedText(event, isOfHost);
    case 'begins': {
      const renamed = event.outName === undefined ? '' : ` as ${event.outName}, because another file has its name`;
      const note = event.note === undefined ? '' : `; ${event.note}`;
      return `${event.file} begins${renamed}${event.waiting === 0 ? '' : `, ${event.waiting} more after it`}${note}`;
    }
    case 'done': {
      if ('result' in event) return `${event.file} is done (its result: reelhost jobs ${event.job.slice(0, 8)})`;
      const [first] = event.outputs;
      const bytes = event.outputs.reduce((sum, output) => sum + output.bytes, 0);
      const made =
        event.outputs.length === 1 && first !== undefined ? basename(first.path) : `${event.outputs.length} files`;
      const isPlain = basename(event.file, extname(event.file)) === basename(made, extname(made));
      return `${event.file} is done${isPlain ? '' : ` as ${made}`}: ${formatSize(bytes)}, ${formatDuration(event.durationMs)}`;
    }
    case 'failed':
      return `${event.file} failed: ${isOfHost ? withKeys(event.reason) : event.reason} (its log: reelhost jobs ${event.job.slice(0, 8)} --log)`;
    case 'warning':
      return `${event.file}: ${event.message}`;
    case 'waiting':
      return `${event.file}: ${event.reason}`;
    case 'held':
      return `nothing can be encoded now: ${event.reason}; next try in ${formatDuration(event.againInMs)}`;
    case 'idle': {
      const skipped = event.skipped === 0 ? '' : `, ${event.skipped} skipped`;
      if (event.done + event.failed === 0) return `nothing new to encode${skipped}`;
      const advice = isOfHost ? 'touch a file to try it again' : '--retry tries again';
      return `${event.done} done${skipped}${event.failed === 0 ? '' : `, ${event.failed} failed (${advice})`}`;
    }
    case 'ends':
      return event.running === 0 ? 'stopped watching' : 'stopped watching; running jobs continue: reelhost jobs';
    case 'markable':
      return event.file;
    case 'marked': {
      const files = `${event.marked} ${event.marked === 1 ? 'file' : 'files'}`;
      const skipped = event.skipped === 0 ? '' : `, ${event.skipped} skipped`;
      return `${event.dryRun ? 'would mark' : 'marked'} ${files} as done${skipped}: ${event.folder}, ${event.command}`;
    }
  }
}
