/** Reads the input of `submit --stdin`, which is copied for the job, and notices input that is not passed on. */
import { accessSync, constants, createReadStream, existsSync, fstatSync, statSync } from 'node:fs';
import { pendingInput } from '@reelhost/daemon/syscalls/pending-input';
import type { Step } from '../client/steps/step-request.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatBytes } from '../terminal/amounts.js';
import { printNotice } from '../terminal/terminal.js';
import { unreadable } from './arguments.js';

export const MAX_STDIN_BYTES = 4 * 2 ** 30;
const CHUNK_BYTES = 1_048_576;

/**
 * Checks the file of `--stdin` now, and returns an iterable that reads it later. `-` is standard input.
 * @throws CommandError usage
 */
export function stdinFrom(file: string): AsyncIterable<Buffer> {
  if (file === '-') return chunksOf(file);
  let size: number;
  try {
    accessSync(file, constants.R_OK);
    const seen = statSync(file);
    if (seen.isDirectory()) throw new Error('it is a folder');
    size = seen.size;
  } catch (cause) {
    throw unreadable(file, cause);
  }
  if (size > MAX_STDIN_BYTES) throw stdinTooLarge();
  return chunksOf(file);
}

/**
 * Calls {@link stdinFrom} for a step. Inside a job, the error for a missing file explains that even a replayed step
 * needs the file, because its content is compared with that of the recorded step.
 */
export function stepStdinFrom(file: string, { name, parent }: Step): AsyncIterable<Buffer> {
  try {
    return stdinFrom(file);
  } catch (cause) {
    if (parent === undefined || existsSync(file)) throw cause;
    const why = `step "${name}" needs its --stdin for a replay too, because the content counts as an argument`;
    throw new CommandError(ExitCode.usage, `${(cause as Error).message}; ${why}`, { cause });
  }
}

/**
 * Returns whether input waits on this standard input, for a submission without `--stdin`. It reads nothing, because the
 * input may belong to a `while read` loop around this command. A step is warned if input may still arrive.
 */
export function hasWaitingInput(step: Step | undefined): boolean {
  const input = fstatSync(0);
  if (!input.isFIFO() && !input.isSocket() && !(input.isFile() && input.size > 0)) return false;
  const pending = pendingIfKnown();
  // A socket counts as a pipe because ksh uses sockets for pipes. Outside a job it does not count, because the idle
  // input that sshd or Node gives a program is a socket too.
  if (step !== undefined && pending === 'open' && (!input.isSocket() || step.parent !== undefined))
    printNotice(
      `warning: step "${step.name}" does not get this standard input; pass it with --stdin -, or add </dev/null`,
    );
  return pending === 'waiting';
}

function pendingIfKnown(): ReturnType<typeof pendingInput> {
  try {
    return pendingInput(0);
  } catch {
    // `doctor` reports it if koffi cannot be loaded.
    return 'open';
  }
}

export function stdinTooLarge(): CommandError {
  const advice = "let the program read the file itself, as in: sh -c 'PROGRAM < FILE'";
  return new CommandError(ExitCode.usage, `--stdin takes at most ${formatBytes(MAX_STDIN_BYTES)}; ${advice}`);
}

async function* chunksOf(file: string): AsyncGenerator<Buffer> {
  // Read `/dev/stdin` from `process.stdin`, because that path cannot be opened if standard input is a socket.
  const isOwn = file === '-' || file === '/dev/stdin';
  if (isOwn && process.stdin.isTTY) printNotice("type the job's input, and end it with Ctrl-D");
  try {
    yield* isOwn ? process.stdin : createReadStream(file, { highWaterMark: CHUNK_BYTES });
  } catch (cause) {
    throw unreadable(file, cause);
  }
}
