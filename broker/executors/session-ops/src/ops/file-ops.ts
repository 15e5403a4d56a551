/**
 * Implements the ops `read`, `stat` and `list`, which inspect a session's files, and `close`, which removes them all.
 */

import { walkSession } from '@reelhost/daemon/cache/pins';
import type { TreeEntry } from '@reelhost/daemon/fs/folder-tree';
import { TaskError } from '@reelhost/sdk';
import { z } from 'zod';
import { MAX_DEPTH } from '../session/disk-usage.js';
import { resolveSessionPath } from '../session/session-path.js';
import { readWhole } from '../session/whole-file.js';
import { ENVELOPE_BYTES, MAX_INLINE_BYTES, type Op, parseArgs } from './op.js';

const readArgs = z.object({ path: z.string(), maxBytes: z.number().int().nonnegative().nullish() });
const listArgs = z.object({ path: z.string().nullish(), after: z.string().nullish() });
const LIST_PAGE_BYTES = 1024 ** 2;
const statArgs = z.object({ path: z.string() });

/**
 * {path, maxBytes} → {content, encoding, bytes}. The encoding is `utf8` for valid UTF-8, and otherwise `base64`. Text
 * with many control characters may be sent as `base64` too, which is shorter than their JSON escapes.
 * @throws TaskError file_too_large if the file, or the answer as JSON, is larger than allowed. The content is never
 * truncated.
 */
export const read: Op = async (args, run) => {
  const { path, maxBytes } = parseArgs(readArgs, args);
  const limit = Math.min(maxBytes ?? MAX_INLINE_BYTES, MAX_INLINE_BYTES);
  const content = await readWhole(await run.files.source(path), limit);
  const text = asUtf8(content);
  if (text !== undefined && fits(text)) return { content: text, encoding: 'utf8', bytes: content.length };
  const encoded = content.toString('base64');
  if (fits(encoded)) return { content: encoded, encoding: 'base64', bytes: content.length };
  throw new TaskError(
    'file_too_large',
    `the encoded file does not fit into an inline answer of ${MAX_INLINE_BYTES} bytes`,
  );
};

/** {path} → {exists, bytes}; a folder exists with 0 bytes. @throws TaskError invalid_path. */
export const stat: Op = async (args, run) => {
  const { path } = parseArgs(statArgs, args);
  return run.files.look(path);
};

/**
 * {path?, after?} → {files: [{path, bytes}], more}: the regular files below a folder, sorted by their paths relative to
 * it. If `more` is true, ask again with the last path as `after`. An extension of the remote protocol, for sessions
 * whose files are on the host. @throws TaskError invalid_path
 */
export const list: Op = async (args, run) => {
  const { path, after } = parseArgs(listArgs, args);
  const { kind, relative } = await resolveSessionPath(run.sessionDir, path ?? '.');
  if (kind === 'missing' || kind === 'file')
    throw new TaskError('invalid_path', `${JSON.stringify(path)} is not a folder`);
  const found: { path: string; bytes: number }[] = [];
  const visit = (entry: TreeEntry): void => {
    const name = Buffer.from(entry.path, 'latin1').toString();
    if (entry.stats.isFile() && name > (after ?? '')) found.push({ path: name, bytes: entry.stats.size });
  };
  const bounds = { entries: run.services.sessionMaxFiles, depth: MAX_DEPTH };
  const overflow = await walkSession(run.sessionDir, bounds, visit, relative);
  if (overflow !== undefined)
    throw new TaskError('output_too_large', 'the folder has too many entries; raise --session-max-files');
  let bytesLeft = LIST_PAGE_BYTES;
  const files = found
    .sort((a, b) => (a.path < b.path ? -1 : 1))
    .filter((file) => {
      bytesLeft -= Buffer.byteLength(JSON.stringify(file));
      return bytesLeft >= 0;
    });
  return { files, more: files.length < found.length };
};

/** {} → {}. Removes everything in the session directory; the directory itself belongs to the host. */
export const close: Op = async (_args, run) => {
  await run.files.clear();
  return {};
};

function fits(content: string): boolean {
  return Buffer.byteLength(JSON.stringify(content)) <= MAX_INLINE_BYTES - ENVELOPE_BYTES;
}

function asUtf8(bytes: Buffer): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
