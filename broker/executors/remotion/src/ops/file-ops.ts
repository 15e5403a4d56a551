/** Implements the workspace ops `writeFile`, `readFile`, `listFiles`, `deletePath` and `status`. */
import { createHash } from 'node:crypto';
import { TaskError } from '@reelhost/sdk';
import { read } from '@reelhost/session-ops/ops/file-ops';
import { ENVELOPE_BYTES, MAX_INLINE_BYTES, parseArgs } from '@reelhost/session-ops/ops/op';
import { writeWhole } from '@reelhost/session-ops/session/whole-file';
import { z } from 'zod';
import type { WorkspaceOp } from './services.js';

/** The maximum and default depth of `listFiles`. It is deeper than any path that an op can name. */
const MAX_DEPTH = 512;

const writeArgs = z.object({ path: z.string(), content: z.string(), encoding: z.enum(['utf8', 'base64']).nullish() });
const listArgs = z.object({ path: z.string().nullish(), depth: z.number().int().nonnegative().nullish() });
const pathArgs = z.object({ path: z.string() });

/** {path, content, encoding} → {bytes, sha256}. A reader sees the old file or the whole new one. */
export const writeFile: WorkspaceOp = async (args, run) => {
  const { path, content, encoding } = parseArgs(writeArgs, args);
  const bytes = Buffer.from(content, encoding ?? 'utf8');
  // Validate base64 here, because Node silently drops what it cannot decode.
  if (encoding === 'base64' && (content.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(content)))
    throw new TaskError('invalid_args', 'args.content: expected base64');
  await writeWhole(await run.files.target(path), bytes);
  return { bytes: bytes.length, sha256: createHash('sha256').update(bytes).digest('hex') };
};

/** {path, maxBytes} → {content, encoding, bytes, truncated: false}. @throws TaskError not_found, file_too_large */
export const readFile: WorkspaceOp = async (args, run) => ({ ...(await read(args, run)), truncated: false });

/**
 * {path?, depth?} → {entries: [{path, kind, bytes}]}, sorted by path. Without a depth it lists all levels.
 * @throws TaskError not_found, and output_too_large when the answer does not fit
 */
export const listFiles: WorkspaceOp = async (args, run) => {
  const { path, depth } = parseArgs(listArgs, args);
  const found = await run.files.list(path ?? '.', Math.min(Math.max(depth ?? MAX_DEPTH, 1), MAX_DEPTH));
  const folder = run.files.dialect === 'released' ? 'directory' : 'dir';
  const entries = found
    .map((entry) => ({ ...entry, kind: entry.kind === 'folder' ? folder : entry.kind }))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
  if (Buffer.byteLength(JSON.stringify(entries)) > MAX_INLINE_BYTES - ENVELOPE_BYTES)
    throw new TaskError('output_too_large', `${entries.length} entries are too many; name a folder, or a lower depth`);
  return { entries };
};

/** {path} → {deleted}, which is false if the path did not exist. A folder is deleted with everything in it. */
export const deletePath: WorkspaceOp = async (args, run) => ({
  deleted: await run.files.remove(parseArgs(pathArgs, args).path),
});

/** {} → {workspaceReady, diskUsedBytes, openProcesses}. */
export const status: WorkspaceOp = async (_args, run) => ({ workspaceReady: true, ...(await run.files.usage()) });
