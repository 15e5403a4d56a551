/** `submit --stdin`: the bytes that are copied for the job. */
import { accessSync, constants, createReadStream, statSync } from 'node:fs';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatBytes } from '../terminal/amounts.js';
import { remark } from '../terminal/terminal.js';
import { unreadable } from './arguments.js';

export const MAX_STDIN_BYTES = 4 * 2 ** 30;
const CHUNK_BYTES = 1_048_576;

/** Checks a file at once, and reads it on demand. `-` is standard input. @throws CommandError usage */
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

export function stdinTooLarge(): CommandError {
  const advice = "let the program read the file itself, as in: sh -c 'PROGRAM < FILE'";
  return new CommandError(ExitCode.usage, `--stdin takes at most ${formatBytes(MAX_STDIN_BYTES)}; ${advice}`);
}

async function* chunksOf(file: string): AsyncGenerator<Buffer> {
  // By name it cannot be opened if it is a socket.
  const isOwn = file === '-' || file === '/dev/stdin';
  if (isOwn && process.stdin.isTTY) remark("type the job's input, and end it with Ctrl-D");
  try {
    yield* isOwn ? process.stdin : createReadStream(file, { highWaterMark: CHUNK_BYTES });
  } catch (cause) {
    throw unreadable(file, cause);
  }
}
