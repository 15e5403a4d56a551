/**
 * The arguments and results of every op (Remotion workspace ops; Media session ops). The golden messages follow them. A
 * runner hands arguments on as text, and the executor checks them.
 */

import { z } from 'zod';
import type { JobType } from './names.js';

export const MAX_INLINE_READ_BYTES = 4_194_304;

const count = z.int().min(0);
const sha256Hex = z.string().regex(/^[0-9a-f]{64}$/);
const path = z.string().min(1);
const url = z.url();
const encoding = z.enum(['utf8', 'base64']);
const inlineBytes = z.int().min(0).max(MAX_INLINE_READ_BYTES);
const stored = z.strictObject({ bytes: count, sha256: sha256Hex });
const nothing = z.strictObject({});
const argv = z.array(z.string());
const stderrTail = z.string();

export type OpShape = { readonly args: z.ZodType; readonly result: z.ZodType };

const stage: OpShape = {
  args: z.strictObject({ url, path, maxBytes: count, sha256: sha256Hex.optional() }),
  result: stored,
};
const publish: OpShape = {
  args: z.strictObject({ path, putUrl: url, maxBytes: count, contentType: z.string().min(1) }),
  result: stored,
};
const close: OpShape = { args: nothing, result: nothing };

const REMOTION_SHAPES: Readonly<Record<string, OpShape>> = {
  writeFile: { args: z.strictObject({ path, content: z.string(), encoding }), result: stored },
  readFile: {
    args: z.strictObject({ path, maxBytes: inlineBytes }),
    result: z.strictObject({ content: z.string(), encoding, bytes: count, truncated: z.literal(false) }),
  },
  listFiles: {
    args: z.strictObject({ path: path.optional(), depth: count.optional() }),
    result: z.strictObject({ entries: z.array(z.strictObject({ path, kind: z.string(), bytes: count })) }),
  },
  deletePath: { args: z.strictObject({ path }), result: z.strictObject({ deleted: z.boolean() }) },
  exec: {
    args: z.strictObject({ command: z.string().min(1), args: argv, timeoutSec: count }),
    result: z.strictObject({
      exitCode: z.int(),
      stdout: z.string(),
      stderr: z.string(),
      durationMs: count,
      truncated: z.boolean().optional(),
    }),
  },
  status: {
    args: nothing,
    result: z.strictObject({ workspaceReady: z.boolean(), diskUsedBytes: count, openProcesses: count }),
  },
  stage,
  publish,
  render: {
    args: z.strictObject({ compositionId: z.string().min(1), args: argv, putUrl: url, outputName: path }),
    result: z.strictObject({ bytes: count, sha256: sha256Hex, durationMs: count }),
  },
  hydrate: {
    args: z.strictObject({ manifest: z.array(z.strictObject({ path, sha256: sha256Hex, url })) }),
    result: z.strictObject({ restored: count, skipped: count }),
  },
  close,
};

const MEDIA_SHAPES: Readonly<Record<string, OpShape>> = {
  stage,
  ffmpeg: {
    args: z.strictObject({ argv, timeoutSec: z.int().min(1) }),
    result: z.strictObject({ exitCode: z.int(), stderrTail, durationMs: count }),
  },
  ffprobe: {
    args: z.strictObject({ argv, timeoutSec: z.int().min(1).optional() }),
    result: z.strictObject({ exitCode: z.int(), stdout: z.string(), stderrTail }),
  },
  read: {
    args: z.strictObject({ path, maxBytes: inlineBytes }),
    result: z.strictObject({ content: z.string(), encoding, bytes: count }),
  },
  publish,
  stat: { args: z.strictObject({ path }), result: z.strictObject({ exists: z.boolean(), bytes: count }) },
  close,
};

export const OP_SHAPES: Readonly<Record<JobType, Readonly<Record<string, OpShape>>>> = {
  'remotion.workspace-session': REMOTION_SHAPES,
  'video.compile': MEDIA_SHAPES,
  'video.analyze.extract': MEDIA_SHAPES,
};

/** `error.code` of an op.response (Error and failure classes). An open set. */
export const OP_ERROR_CODES = [
  'invalid_path',
  'not_found',
  'argv_not_allowed',
  'exec_not_allowed',
  'file_too_large',
  'output_too_large',
  'unsupported_op',
  'op_expired',
  'op_in_flight',
  'stage_failed',
  'publish_failed',
  'timeout',
  'container_unavailable',
  'disk_full',
  'cancelled',
] as const;
