/** Implements the op `exec`, which runs a command from the allow-list in a container of its own. */

import { OutputEnds } from '@reelhost/containers/output-ends';
import { awakeClock } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import { ENGINE_PHRASES } from '@reelhost/session-ops/core/engine-phrases';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { MAX_TIMEOUT_SEC } from '@reelhost/session-ops/process/program';
import { z } from 'zod';
import { checkExec } from '../core/exec-allow-list.js';
import { withoutProgress } from '../core/render-progress.js';
import { runWatched } from './render-watch.js';
import type { WorkspaceOp } from './services.js';

/**
 * How many bytes of stdout, and of stderr, the op's result carries: half from the beginning and half from the end. As
 * JSON they may need six times as much, and both streams must fit into one message of 4 MiB.
 */
export const OUTPUT_BYTES = 256 * 1024;
/**
 * How many bytes of a command's output, over all streams, an error's message and details may include. The SDK cuts a
 * message at 4,000 characters, and drops details over 16 KiB.
 */
const ERROR_OUTPUT_BYTES = { message: 3_000, details: 14_000 };
/**
 * How long before the op's timeout the command is stopped. At the timeout itself the broker would fail the op, and the
 * error would lack the command's output.
 */
const ANSWER_MS = 2_000;

const execArgs = z.object({
  command: z.string(),
  args: z.array(z.string()).nullish(),
  timeoutSec: z.number().nonnegative().max(MAX_TIMEOUT_SEC).nullish(),
});

/**
 * {command, args, timeoutSec} → {exitCode, stdout, stderr, durationMs}, and `truncated: true` when a stream was cut. A
 * `timeoutSec` of 0 is the same as none. A render reports its progress, and is stopped if it makes none for `stallSec`.
 * @throws TaskError exec_not_allowed, invalid_path, timeout, memory_limit, cancelled, disk_full, container_unavailable
 */
export const exec: WorkspaceOp = async (args, run) => {
  const { command, args: rest, timeoutSec } = readExec(args);
  const verdict = checkExec(command, rest ?? []);
  if ('code' in verdict)
    throw verdict.code === 'exec_not_allowed'
      ? notAllowed(verdict.message)
      : new TaskError(verdict.code, verdict.message);
  if (verdict.needs !== undefined && !(await run.files.imageHas(verdict.needs))) {
    const message = `${verdict.needs} is ${ENGINE_PHRASES.commandUnavailable} here: the runtime image lacks it`;
    throw new TaskError('exec_not_allowed', message);
  }
  const stdout = new OutputEnds(OUTPUT_BYTES);
  const stderr = new OutputEnds(OUTPUT_BYTES);
  const late = new AbortController();
  const limitMs = Math.min(run.timeLimitMs, MAX_TIMEOUT_SEC * 1_000);
  const reason = `the command did not finish within ${limitMs / 1_000} s and was stopped`;
  const cancelLimit = awakeClock.after(limitMs - Math.min(ANSWER_MS, limitMs / 4), () =>
    late.abort(new TaskError('timeout', reason)),
  );
  const bounded = {
    timeoutSec: timeoutSec || MAX_TIMEOUT_SEC,
    signal: AbortSignal.any([run.signal, late.signal]),
    onStdout: (chunk: Buffer) => stdout.feed(chunk),
    onStderr: (chunk: Buffer) => stderr.feed(chunk),
  };
  const { exitCode, durationMs, isOutputComplete } = await runWatched(verdict, bounded, run)
    .finally(() => cancelLimit())
    .catch((error: unknown) => {
      throw withOutput(error, { stdout, stderr });
    });
  const truncated = stdout.truncated || stderr.truncated || !isOutputComplete;
  const printed = verdict.progress === 'unwanted' ? withoutProgress(stdout.text()) : stdout.text();
  return { exitCode, stdout: printed, stderr: stderr.text(), durationMs, ...(truncated ? { truncated } : {}) };
};

/**
 * Parses the op's arguments. Malformed ones fail with `exec_not_allowed`, like a forbidden command, because the
 * protocol gives `exec` no separate code for them.
 */
function readExec(args: unknown): z.infer<typeof execArgs> {
  try {
    return parseArgs(execArgs, args);
  } catch (error) {
    throw notAllowed((error as TaskError).message);
  }
}

function notAllowed(why: string): TaskError {
  return new TaskError('exec_not_allowed', `${ENGINE_PHRASES.refusedCommand}: ${why}`);
}

/**
 * Adds a stopped command's output to the error's details. It adds the output to the message too, because the details do
 * not reach a gateway.
 */
export function withOutput(error: unknown, streams: Readonly<Record<string, OutputEnds>>): unknown {
  if (!(error instanceof TaskError)) return error;
  const used = Object.entries(streams).filter(([, stream]) => stream.total > 0);
  const texts = (bytes: number): [string, string][] =>
    used.map(([name, stream]) => [name, stream.within(bytes / used.length).text]);
  const message = [error.message, ...texts(ERROR_OUTPUT_BYTES.message).map((entry) => entry.join(':\n'))].join('\n');
  const details = { ...error.details, ...Object.fromEntries(texts(ERROR_OUTPUT_BYTES.details)) };
  return new TaskError(error.code, message, { retryable: error.retryable, details, cause: error });
}
