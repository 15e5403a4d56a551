/** The op `exec`: runs a command of the allow-list in a container of its own. */

import { OutputEnds } from '@reelhost/containers/output-ends';
import { TaskError } from '@reelhost/sdk';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { MAX_TIMEOUT_SEC } from '@reelhost/session-ops/process/program';
import { z } from 'zod';
import { checkExec } from '../core/exec-allow-list.js';
import type { WorkspaceOp } from './services.js';

/**
 * Bytes of each stream that an answer carries, half from the beginning and half from the end. As JSON they may need six
 * times as much, and both streams must fit into one message of 4 MiB.
 */
export const OUTPUT_BYTES = 256 * 1024;
/** Of all streams together. The SDK cuts a message at 4,000 characters, and drops details over 16 KiB. */
const ERROR_OUTPUT_BYTES = { message: 3_000, details: 14_000 };
/** At the op's time limit the broker answers by itself, without the output. So the command is stopped this much earlier. */
const ANSWER_MS = 2_000;

const execArgs = z.object({
  command: z.string(),
  args: z.array(z.string()).nullish(),
  timeoutSec: z.number().positive().max(MAX_TIMEOUT_SEC).nullish(),
});

/**
 * {command, args, timeoutSec} → {exitCode, stdout, stderr, durationMs}, and `truncated: true` when a stream was cut.
 * @throws TaskError exec_not_allowed, invalid_path, timeout, cancelled, disk_full, container_unavailable
 */
export const exec: WorkspaceOp = async (args, run) => {
  const { command, args: rest, timeoutSec } = readExec(args);
  const verdict = checkExec(command, rest ?? []);
  if ('code' in verdict) throw new TaskError(verdict.code, verdict.message);
  const stdout = new OutputEnds(OUTPUT_BYTES);
  const stderr = new OutputEnds(OUTPUT_BYTES);
  const late = new AbortController();
  const limitMs = Math.min(run.timeLimitMs, MAX_TIMEOUT_SEC * 1_000);
  const reason = `the command did not finish within ${limitMs / 1_000} s and was stopped`;
  const timer = setTimeout(
    () => late.abort(new TaskError('timeout', reason)),
    limitMs - Math.min(ANSWER_MS, limitMs / 4),
  );
  const { exitCode, durationMs, isOutputComplete } = await run.files
    .run({
      argv: verdict.argv,
      timeoutSec: timeoutSec ?? MAX_TIMEOUT_SEC,
      signal: AbortSignal.any([run.signal, late.signal]),
      onStdout: (chunk) => stdout.feed(chunk),
      onStderr: (chunk) => stderr.feed(chunk),
    })
    .finally(() => clearTimeout(timer))
    .catch((error: unknown) => {
      throw withOutput(error, { stdout, stderr });
    });
  const truncated = stdout.truncated || stderr.truncated || !isOutputComplete;
  return { exitCode, stdout: stdout.text(), stderr: stderr.text(), durationMs, ...(truncated ? { truncated } : {}) };
};

/** The protocol has one code for whatever is not on the allow-list. */
function readExec(args: unknown): z.infer<typeof execArgs> {
  try {
    return parseArgs(execArgs, args);
  } catch (error) {
    throw new TaskError('exec_not_allowed', (error as TaskError).message);
  }
}

/** Adds what a stopped command wrote to its error. Only the message reaches a gateway. */
export function withOutput(error: unknown, streams: Readonly<Record<string, OutputEnds>>): unknown {
  if (!(error instanceof TaskError)) return error;
  const used = Object.entries(streams).filter(([, stream]) => stream.total > 0);
  const texts = (bytes: number): [string, string][] =>
    used.map(([name, stream]) => [name, stream.within(bytes / used.length).text]);
  const message = [error.message, ...texts(ERROR_OUTPUT_BYTES.message).map((entry) => entry.join(':\n'))].join('\n');
  const details = { ...error.details, ...Object.fromEntries(texts(ERROR_OUTPUT_BYTES.details)) };
  return new TaskError(error.code, message, { retryable: error.retryable, details, cause: error });
}
