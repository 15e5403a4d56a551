/**
 * Standard output is written whole, or the command fails. The rule is a part of `process.stdout` itself, so it also
 * holds for Commander, for `pipe()` and for the commands of other packages. Nothing else may write to the descriptor.
 */
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { ExitCode } from '../exit-codes.js';

/** Call it before anything is printed. */
export function guardStandardOutput(): void {
  const stream: Writable = process.stdout;
  // Pipes and terminals are sockets, whose short writes Node continues by itself.
  if (!(stream instanceof Socket)) stream._write = writeAll;
  stream.on('error', (error: NodeJS.ErrnoException) => {
    // `reelhost status | head -1` is not an error.
    if (error.code === 'EPIPE') process.exit(ExitCode.done);
    process.stderr.write(`reelhost: cannot write to standard output: ${error.message}\n`);
    process.exit(ExitCode.unexpected);
  });
}

/** Node's own stream drops what a file has not taken. `writeFileSync` offers it again, and so gets the disk's error. */
function writeAll(bytes: Buffer, _encoding: BufferEncoding, done: (error?: Error) => void): void {
  try {
    writeFileSync(process.stdout.fd, bytes);
  } catch (error) {
    return done(error as Error);
  }
  done();
}
