/** Tells how a job of `reelhost run` has ended. */
import type { JobOutcome, OutcomeError } from '@reelhost/sdk';
import { fieldsOf, isFields, listOf, numberOf, textOf } from '../core/json-fields.js';
import { formatDuration, formatSize } from '../terminal/amounts.js';
import { print, remark } from '../terminal/terminal.js';
import { noticesOf, tellPresetResult } from './preset-result.js';

/** What the user has seen already, and where there is room for more. */
export interface Telling {
  readonly kind: 'preset' | 'command' | 'unchecked';
  readonly isLogShown: boolean;
  readonly summary: 'stdout' | 'stderr' | 'none';
  /** A later line gives the error. */
  readonly isStep?: boolean;
}

/** Rules that name a mistake, such as an output that would replace its input. --unchecked is no fix for them. */
const MISTAKES =
  /^(?:output\.(?:is-input|twice)|path\.(?:dash|empty|kind)|argv\.(?:value-missing|no-file)|whitelist\.own)$/;
/** How ffmpeg fails on a format or device that only the sandbox withholds. */
const WITHHELD = /not on whitelist|Device creation failed|No device available|Read-only file system/;

/** What kind of job an order makes. */
export function kindOf({ preset, unchecked }: { preset?: unknown; unchecked?: boolean }): Telling['kind'] {
  return preset ? 'preset' : unchecked ? 'unchecked' : 'command';
}

/** ffmpeg's own exit code, if that is why the job failed. */
export function ffmpegExitCode(outcome: JobOutcome): number | null {
  return outcome.state === 'completed' ? null : numberOf(fieldsOf(outcome.error.details)['exitCode']);
}

/** Whether a success has shown ffmpeg's log. A preset shows none. */
export function hadLog(outcome: JobOutcome, { preset }: { preset?: unknown }): boolean {
  return outcome.state === 'completed' && !preset && Boolean(fieldsOf(outcome.result)['stderrTail']);
}

/** The result of the ffmpeg executor. */
interface RunResult {
  readonly outputs?: readonly { readonly path: string; readonly bytes: number }[];
  /** The outputs beyond the limit of the list. */
  readonly omittedOutputs?: { readonly count: number; readonly bytes: number };
  readonly durationMs?: number;
  /** What was dropped or converted. */
  readonly notices?: readonly { readonly code: string; readonly message: string }[];
  /** With `--dry-run`. */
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
  /** It is done without a run, because of `--run-if`. */
  readonly skipped?: boolean;
}

interface RunEnd extends RunResult {
  /** Absent with `--detach`. */
  readonly state: 'done' | 'failed' | 'cancelled';
  readonly error?: OutcomeError;
}

/** The fields of --json. */
export function resultOf(outcome: JobOutcome): RunEnd {
  if (outcome.state !== 'completed')
    return { state: outcome.state === 'cancelled' ? 'cancelled' : 'failed', error: outcome.error };
  const { outputs, omittedOutputs, durationMs, notices, plan, chunks, skipped } = fieldsOf(outcome.result);
  return { state: 'done', outputs, omittedOutputs, durationMs, notices, plan, chunks, skipped } as RunEnd;
}

/** The same as text. */
export function tell(jobId: string, outcome: JobOutcome, { kind, isLogShown, summary, isStep }: Telling): void {
  if (outcome.state === 'completed') {
    const result = fieldsOf(outcome.result);
    if (result['skipped'] === true) return remark(`${jobId.slice(0, 8)} is skipped; no output was written`);
    // At a low log level the errors are all that was shown, and need no pointer.
    const notices = noticesOf(result)
      .filter(({ code }) => code !== 'ffmpeg_errors' || summary !== 'none')
      .filter(({ code }) => (code !== 'one_piece' && code !== 'started_over') || !isLogShown);
    if (tellPresetResult({ ...result, notices })) return;
    if (summary !== 'none') (summary === 'stdout' ? print : remark)(summaryOf(result));
    return;
  }
  const { type, message, details } = outcome.error;
  const left = kind === 'unchecked' ? 'the partial output was kept' : 'no output was written';
  if (outcome.state === 'cancelled') return remark(`${jobId.slice(0, 8)} is cancelled; ${left}`);
  const log = textOf(fieldsOf(details)['stderrTail']) ?? '';
  if (type === 'ffmpeg_failed' && log !== '' && (!isLogShown || kind === 'preset')) remark(log.trimEnd());
  if (isStep !== true) remark(`reelhost: ${message}`);
  const isMistake = MISTAKES.test(textOf(fieldsOf(details)['rule']) ?? '');
  if (kind === 'command' && !isMistake && (type === 'argv_not_allowed' || WITHHELD.test(log))) {
    remark('If you trust the command and its media, run it without validator and sandbox:');
    remark('  reelhost run --unchecked -- ffmpeg …');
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
