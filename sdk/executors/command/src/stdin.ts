/** A program's standard input is a regular file: it may leave it unread, seek in it, or open `/dev/stdin`. */
import { openSync } from 'node:fs';
import { TaskError } from '@reelhost/sdk';

/** The caller closes the descriptor. @throws TaskError `command_failed` */
export function openStdin(path: string | undefined): number | undefined {
  try {
    return path === undefined ? undefined : openSync(path, 'r');
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new TaskError('command_failed', `the job's standard input cannot be opened (${code})`, { cause });
  }
}
