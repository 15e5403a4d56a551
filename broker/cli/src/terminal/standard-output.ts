/**
 * Makes a command fail unless its standard output is written completely. The check is installed on `process.stdout`
 * itself, so it also covers Commander, `pipe()` and the commands of other packages. Nothing else may write to the
 * descriptor.
 */
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { setImmediate as nextRound } from 'node:timers/promises';
import { ExitCode } from '../exit-codes.js';

let fileWriter = writeToFile;

/** If standard output is a file, lets `filter` decide what reaches it. The filter calls {@link writeToFile}. */
export function filterFileOutput(filter: (bytes: Buffer) => void): void {
  fileWriter = filter;
}

/** Installs the check. Call this before anything is printed. */
export function guardStandardOutput(): void {
  const stream: Writable = process.stdout;
  // Replace the write only for files. Pipes and terminals are `Socket`s, whose short writes Node completes by itself.
  if (!(stream instanceof Socket)) stream._write = writeAll;
  stream.on('error', exitAfter);
}

/**
 * Runs `print`. If the output cannot be written, this awaits `report` before the command exits, unless the cause is a
 * closed pipe.
 */
export async function printOrReport(print: () => void, report: () => Promise<void>): Promise<void> {
  let failure: NodeJS.ErrnoException | undefined;
  const note = (error: Error): void => {
    failure ??= error;
  };
  process.stdout.off('error', exitAfter).on('error', note);
  try {
    print();
    // Wait one turn of the event loop, within which a failed write to a file emits its error. A pipe may fail later,
    // but only by losing its reader, which is not reported.
    await nextRound();
    if (failure !== undefined && failure.code !== 'EPIPE') await report();
  } finally {
    process.stdout.off('error', note).on('error', exitAfter);
  }
  if (failure !== undefined) exitAfter(failure);
}

function exitAfter(error: NodeJS.ErrnoException): never {
  // `reelhost status | head -1` is not an error.
  if (error.code === 'EPIPE') process.exit(ExitCode.done);
  process.stderr.write(`reelhost: cannot write to standard output: ${error.message}\n`);
  process.exit(ExitCode.unexpected);
}

/**
 * Writes all bytes to standard output. Node's own stream drops the rest after a short write to a file, whereas
 * `writeFileSync` retries and so gets the disk's error.
 */
export function writeToFile(bytes: Buffer): void {
  writeFileSync(process.stdout.fd, bytes);
}

function writeAll(bytes: Buffer, _encoding: BufferEncoding, done: (error?: Error) => void): void {
  try {
    fileWriter(bytes);
  } catch (error) {
    return done(error as Error);
  }
  done();
}
