/**
 * Opens a program's standard input as a regular file, so the program may ignore it, seek in it, or open `/dev/stdin`.
 */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { isStdinPath } from '@reelhost/daemon/commands/unread-input';
import { TaskError } from '@reelhost/sdk';

/** A standard input on which every read fails, as under `nohup`. */
export const UNREADABLE = Symbol('unreadable');
export const UNREADABLE_ADVICE =
  '; its standard input was unreadable, because the input of "reelhost submit" was not passed on: submit it with --stdin -, or with </dev/null';

/** The path of a file, its bytes, or {@link UNREADABLE}. */
export type StdinSource = string | AsyncIterable<Uint8Array> | typeof UNREADABLE;

/** @throws TaskError `invalid_args` if the program would open its input by name, and so not fail by itself */
export function unreadableFor(argv: readonly string[]): typeof UNREADABLE {
  const path = argv.find(isStdinPath);
  if (path === undefined) return UNREADABLE;
  throw new TaskError('invalid_args', `the program would find ${path} empty${UNREADABLE_ADVICE}`, { final: true });
}

/** Opens the input. The caller closes the file. @throws TaskError `command_failed`, or the source's own TaskError */
export async function openStdin(source: StdinSource): Promise<FileHandle> {
  try {
    if (source === UNREADABLE) return await open(devNull, 'w');
    return await (typeof source === 'string' ? open(source, 'r') : spool(source));
  } catch (cause) {
    if (cause instanceof TaskError) throw cause;
    const { code } = cause as NodeJS.ErrnoException;
    throw new TaskError('command_failed', `the job's standard input cannot be opened (${code})`, { cause });
  }
}

/** Writes the whole input to a file before the program starts. The file is unlinked, so no crash leaves it behind. */
async function spool(chunks: AsyncIterable<Uint8Array>): Promise<FileHandle> {
  const path = join(tmpdir(), `reelhost-stdin-${randomUUID()}`);
  const writer = await open(path, 'wx', 0o600);
  let reader: FileHandle | undefined;
  try {
    reader = await open(path, 'r').finally(() => unlink(path));
    for await (const chunk of chunks) await writer.writeFile(chunk);
    return reader;
  } catch (error) {
    await reader?.close();
    throw error;
  } finally {
    await writer.close();
  }
}
