/**
 * Prepares the failure texts of runners and programs for storage and display: truncates them, and removes URLs and
 * secrets.
 */
import { lastErrorLine } from '@reelhost/daemon/log/last-error-line';
import { safeLine } from '@reelhost/daemon/log/log-output';
import type { RunnerMessage } from '@reelhost/reelbolt-protocol';
import { type Fault, faultOf } from '@reelhost/reelbolt-protocol/faults';
import type { NewFailure } from '../store/failures.js';

export type OpAnswer = (RunnerMessage & { type: 'op.response' })['payload'];

const MAX_NAME_LENGTH = 256;
const MAX_MESSAGE_LENGTH = 1_000;
const MAX_LOG_LENGTH = 4_096;
/**
 * How much of a text is scanned for secrets. This is more than is stored, because truncating first could cut off the
 * part by which a secret is recognized.
 */
const MAX_READ_LENGTH = 65_536;
/** Matches whole URLs, because even a URL's path can be secret. */
const URLS = /[a-z][a-z0-9+.-]{0,20}:\\?\/\\?\/[^\s"'<>]*/gi;
const COLOURS = /(?![\n\r\t])\p{Cc}\[[\d;]{0,32}m/gu;
const UNPRINTABLE = /(?![\n\t])[\p{Cc}\p{Cs}]/gu;

/**
 * Returns the failure in the answer to an op, if any. An `ok` answer is a failure too if its program's exit code is not
 * 0.
 */
export function failureOfOp(op: string, answer: OpAnswer): NewFailure | undefined {
  if (!answer.ok) {
    const { code, message } = answer.error;
    return code === 'cancelled' ? undefined : storable({ op, code, message, fault: faultOf(answer.error), log: null });
  }
  const { exitCode, stderrTail, stderr, output, stdout } = answer.result;
  if (typeof exitCode !== 'number' || exitCode === 0) return undefined;
  const said = [stderrTail, stderr, output, stdout].find((text) => typeof text === 'string' && text !== '');
  const log = redacted(String(said ?? '').slice(-MAX_READ_LENGTH));
  return storable({ op, code: `exit_${exitCode}`, message: lastErrorLine(log) ?? '', fault: 'input', log });
}

export function storable({ op, code, fault, message, log }: NewFailure): NewFailure {
  return {
    op: headOf(op, MAX_NAME_LENGTH),
    code: headOf(code, MAX_NAME_LENGTH),
    fault,
    message: headOf(message, MAX_MESSAGE_LENGTH),
    log: log ? printable(redacted(log.slice(-MAX_READ_LENGTH)).slice(-MAX_LOG_LENGTH)) : null,
  };
}

export function redacted(text: string): string {
  return safeLine(text.replace(COLOURS, '').replace(URLS, '[url]')).replace(/\r\n?/g, '\n');
}

/** Maps a fault to one of the specification's failure classes, `input` or `runner`. */
export function classOf(fault: Fault): 'input' | 'runner' {
  return fault === 'input' ? 'input' : 'runner';
}

function headOf(text: string, length: number): string {
  return printable(redacted(text.slice(0, MAX_READ_LENGTH)).slice(0, length));
}

/**
 * Replaces control characters except newlines and tabs, and the lone surrogates that truncation may leave. PostgreSQL
 * rejects NUL and lone surrogates.
 */
function printable(text: string): string {
  return text.replace(UNPRINTABLE, '\ufffd');
}
