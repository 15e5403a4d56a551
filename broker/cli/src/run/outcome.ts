/** Reports how a job of `reelhost run` has ended. */
import { isOperatorCancel } from '@reelhost/protocol/internal';
import type { JobOutcome, OutcomeError } from '@reelhost/sdk';
import { fieldsOf, isFields, listOf, numberOf, textOf } from '../core/json-fields.js';
import { formatDuration, formatSize } from '../terminal/amounts.js';
import { print, printNotice } from '../terminal/terminal.js';
import { noticesOf, printPresetResult } from './preset-result.js';

/** Says how to print an outcome: what the user has already seen, and which stream gets the summary. */
export interface PrintOptions {
  readonly kind: 'preset' | 'command' | 'unchecked';
  readonly isLogShown: boolean;
  readonly summary: 'stdout' | 'stderr' | 'none';
  /** Whether the job is a step. The error's message is then omitted, because the caller prints it. */
  readonly isStep?: boolean;
  /** The sentence that says where the job's unfinished recording is kept. */
  readonly kept?: string | undefined;
}

/** The validator's rules for mistakes that `--unchecked` does not fix, such as an output that replaces its input. */
const MISTAKES =
  /^(?:output\.(?:is-input|twice)|path\.(?:dash|empty|kind)|argv\.(?:value-missing|no-file)|whitelist\.own)$/;
/** Matches the errors that ffmpeg prints when the sandbox denies it a format, a device or write access. */
const WITHHELD = /not on whitelist|Device creation failed|No device available|Read-only file system/;

/** What kind of job an order makes. */
export function kindOf({ preset, unchecked }: { preset?: unknown; unchecked?: boolean }): PrintOptions['kind'] {
  return preset ? 'preset' : unchecked ? 'unchecked' : 'command';
}

/** ffmpeg's own exit code, if that is why the job failed. */
export function ffmpegExitCode(outcome: JobOutcome): number | null {
  return outcome.state === 'completed' ? null : numberOf(fieldsOf(outcome.error.details)['exitCode']);
}

/** Whether a successful job had an ffmpeg log to show. A preset shows none. */
export function hadLog(outcome: JobOutcome, { preset }: { preset?: unknown }): boolean {
  return outcome.state === 'completed' && !preset && Boolean(fieldsOf(outcome.result)['stderrTail']);
}

/** The result of the ffmpeg executor. */
interface RunResult {
  readonly outputs?: readonly { readonly path: string; readonly bytes: number }[];
  /** The number and total size of the outputs that did not fit into `outputs`. */
  readonly omittedOutputs?: { readonly count: number; readonly bytes: number };
  readonly durationMs?: number;
  /** What the encode has dropped or converted. */
  readonly notices?: readonly { readonly code: string; readonly message: string }[];
  /** What the job would do. Only with `--dry-run`. */
  readonly plan?: {
    readonly input: string;
    readonly output: string;
    /** The ffmpeg commands that run before `argv`. */
    readonly before: readonly (readonly string[])[];
    /** The arguments of the main ffmpeg command. */
    readonly argv: readonly string[];
    readonly streams: readonly { readonly type: string; readonly codec: string }[];
    /** The length of the media. Null if it is unknown. */
    readonly durationSec: number | null;
  };
  /** The number of chunks of a chunked encode. */
  readonly chunks?: number;
  /** True if `--run-if` has skipped the job, which then counts as done. */
  readonly skipped?: boolean;
}

interface RunEnd extends RunResult {
  /** How the job has ended. Absent with `--detach`. */
  readonly state: 'done' | 'failed' | 'cancelled';
  readonly error?: OutcomeError;
}

/** Returns the outcome's fields for `--json`. */
export function resultOf(outcome: JobOutcome): RunEnd {
  if (outcome.state !== 'completed')
    return { state: outcome.state === 'cancelled' ? 'cancelled' : 'failed', error: outcome.error };
  const { outputs, omittedOutputs, durationMs, notices, plan, chunks, skipped } = fieldsOf(outcome.result);
  return { state: 'done', outputs, omittedOutputs, durationMs, notices, plan, chunks, skipped } as RunEnd;
}

/** Prints the outcome as text. */
export function printOutcome(
  jobId: string,
  outcome: JobOutcome,
  { kind, isLogShown, summary, isStep, kept }: PrintOptions,
): void {
  if (outcome.state === 'completed') {
    const result = fieldsOf(outcome.result);
    if (result['skipped'] === true) return printNotice(`${jobId.slice(0, 8)} is skipped; no output was written`);
    // Omit the notice `ffmpeg_errors` at a quiet log level, where the user already sees nothing but those errors. Omit
    // `one_piece` and `started_over` if the log was shown, because the log contains them too.
    const notices = noticesOf(result)
      .filter(({ code }) => code !== 'ffmpeg_errors' || summary !== 'none')
      .filter(({ code }) => (code !== 'one_piece' && code !== 'started_over') || !isLogShown);
    if (printPresetResult({ ...result, notices })) return;
    if (summary !== 'none') (summary === 'stdout' ? print : printNotice)(summaryOf(result));
    return;
  }
  const { type, message, details } = outcome.error;
  const left = kept ?? (kind === 'unchecked' ? 'the partial output was kept' : 'no output was written');
  if (outcome.state === 'cancelled' && !isOperatorCancel(outcome.error))
    return printNotice(`${jobId.slice(0, 8)} is cancelled; ${left}`);
  const log = textOf(fieldsOf(details)['stderrTail']) ?? '';
  if (type === 'ffmpeg_failed' && log !== '' && (!isLogShown || kind === 'preset')) printNotice(log.trimEnd());
  if (isStep !== true) printNotice(`reelhost: ${message}`);
  if (kept !== undefined && !message.includes(kept)) printNotice(`reelhost: ${kept}`);
  const isMistake = MISTAKES.test(textOf(fieldsOf(details)['rule']) ?? '');
  if (kind === 'command' && !isMistake && (type === 'argv_not_allowed' || WITHHELD.test(log))) {
    printNotice('If you trust the command and its media, run it without validator and sandbox:');
    printNotice('  reelhost run --unchecked -- ffmpeg …');
  }
}

function summaryOf(result: ReturnType<typeof fieldsOf>): string {
  const outputs = listOf(result['outputs']).filter(isFields);
  const omitted = fieldsOf(result['omittedOutputs']);
  const count = outputs.length + (numberOf(omitted['count']) ?? 0);
  const total = [...outputs, omitted].reduce((sum, { bytes }) => sum + (numberOf(bytes) ?? 0), 0);
  const path = textOf(outputs[0]?.['path']);
  const here = `${process.cwd()}/`;
  const name = count > 1 ? `${count} files` : path?.startsWith(here) ? path.slice(here.length) : path;
  return `${count === 0 ? 'done' : `${name}, ${formatSize(total)}`}, ${formatDuration(numberOf(result['durationMs']) ?? 0)}`;
}
