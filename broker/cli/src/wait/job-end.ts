/** Describes and prints how a job has ended, for scripts. */

import { type JobOutcome, type OutcomeError, RawJson } from '@reelhost/sdk';
import { lastExecutorLines, shownError } from '../client/jobs/executor-death.js';
import { shortId } from '../client/jobs/job-ids.js';
import { byWhom } from '../core/canceller.js';
import { fieldsOf, numberOf } from '../core/json-fields.js';
import {
  oneLineJson,
  printable,
  printJson,
  printJsonText,
  printJsonWithResult,
  printNotice,
} from '../terminal/terminal.js';
import { NO_FACTS, type RunFacts } from './run-facts.js';

/** The result of a job that was skipped because of `--run-if`. */
const SKIPPED = '{"skipped":true}';

const MAX_LINE_SHOWN = 60;
const MAX_NAME_SHOWN = 120;
const MAX_LINES_LISTED = 50;

export interface JobEnd {
  readonly id: string;
  /** The job's line number in the file of `--jsonl` or `--batch`. */
  readonly line?: number | undefined;
  /** The text of the job's line in the file of `--batch`. It is set for jobs of a task, but not for queued commands. */
  readonly lineText?: string | undefined;
  /** The name by which a failed job is reported on standard error. The JSON record does not include it. */
  readonly what?: string | undefined;
  readonly facts?: RunFacts | undefined;
  readonly state: 'done' | 'failed' | 'cancelled';
  /** The result as the executor sent it, so numbers keep their digits. */
  readonly result?: RawJson;
  readonly error?: OutcomeError;
}

/** Converts an outcome to a `JobEnd`. As in the broker, a result with an `exitCode` other than 0 is a failure. */
export function endOf(id: string, outcome: JobOutcome): JobEnd {
  if (outcome.state !== 'completed') return { id, state: stateOf(outcome), error: shownError(outcome.error) };
  const result = RawJson.trusted(oneLineJson(outcome.resultJson));
  const exitCode = exitCodeOf(outcome.result);
  if (exitCode === 0) return { id, state: 'done', result };
  const error = { type: 'program_failed', message: `its program ended with exit code ${exitCode}`, retryable: false };
  return { id, state: 'failed', result, error };
}

export function stateOf(outcome: JobOutcome): JobEnd['state'] {
  if (outcome.state === 'cancelled') return 'cancelled';
  return outcome.state === 'completed' && exitCodeOf(outcome.result) === 0 ? 'done' : 'failed';
}

function exitCodeOf(result: unknown): number {
  return numberOf(fieldsOf(result)['exitCode']) ?? 0;
}

/** Prints the bare result, or with `isRecord` a line that also has id, state and error. */
export function printEnd(whole: JobEnd, isRecord: boolean): void {
  printResult(whole, isRecord);
  printEndNotice(whole, isRecord);
}

/** The part of {@link printEnd} that goes to standard output. */
export function printResult(whole: JobEnd, isRecord: boolean): void {
  const { result, what: _, facts = NO_FACTS, ...end } = whole;
  const record = { schema: 'reelhost.outcome/1', ...end, ...facts };
  if (isRecord && result !== undefined) printJsonWithResult(record, result.text, true);
  else if (isRecord) printJson(record, true);
  else if (result !== undefined) printJsonText(result.text);
}

/** Lists the lines of a task's `--batch` whose jobs have failed, because their errors may have scrolled away. */
export function printFailedLines(ends: readonly (JobEnd | undefined)[]): void {
  const lines = ends.flatMap((end) => (end?.state === 'failed' ? (end.lineText ?? []) : []));
  if (lines.length === 0) return;
  const shown = lines.slice(0, MAX_LINES_LISTED).map((line) => printable(line, MAX_LINE_SHOWN));
  const rest = lines.length > shown.length ? ` and ${lines.length - shown.length} more` : '';
  printNotice(`failed: ${shown.join(', ')}${rest}`);
}

/** Says on standard error why a job did not succeed, or did not run. */
export function printEndNotice(end: JobEnd, isRecord: boolean): void {
  const text = end.lineText === undefined ? '' : `: ${printable(end.lineText, MAX_LINE_SHOWN)}`;
  const name = `${shortId(end)}${end.line === undefined ? '' : ` (line ${end.line}${text})`}`;
  if (end.state === 'cancelled') printNotice(`${name} is cancelled${byWhom(end.error)}`);
  else if (end.result?.text === SKIPPED) printNotice(`${name} is skipped`);
  else if (end.error !== undefined) {
    const more = isRecord ? '' : `\nMore: reelhost jobs ${shortId(end)}`;
    const what = end.what === undefined ? '' : `${printable(end.what, MAX_NAME_SHOWN)}: `;
    printNotice(`${what}${name} failed: ${end.error.type}: ${end.error.message}${quotedDeath(end.error)}${more}`);
  }
}

function quotedDeath(error: OutcomeError): string {
  const lines = lastExecutorLines(error);
  return lines === null ? '' : `\nLast lines of its executor:\n${lines.replace(/^/gm, '  ')}`;
}
