/** Defines the keys of a `[[watch]]`. */
import { Argument, Gateway, TimeoutSec, Uses } from '@reelhost/daemon/tasks/common-keys';
import { z } from 'zod';
import { patternProblem } from '../core/name-patterns.js';
import { parseChunkSec } from '../terminal/flag-values.js';
import { addExtensions } from '../terminal/name-flags.js';
import { PRESETS } from './presets.js';

const MAX_SETTLE_SEC = 604_800;
const CHUNK = 'must be a duration from "1s", such as "60s", or "off"';

const NamePattern = Argument.superRefine((pattern, context) => {
  const problem = patternProblem(pattern);
  if (problem !== undefined) context.addIssue({ code: 'custom', message: problem });
});

/** The watch receives all these keys, as its settings. */
export const WatchKeys = z.strictObject({
  folder: Argument.min(1),
  out: Argument.min(1).optional(),
  preset: z.enum(PRESETS.map(({ name }) => name)).optional(),
  /** Arguments for ffmpeg, with `{in}` and `{out}`. */
  command: z.array(Argument).min(1).optional(),
  task: Argument.min(1).optional(),
  /** The task's arguments, which become JSON text, as those of `--args` are. */
  args: z
    .record(z.string(), z.unknown(), 'must be a table, such as { file = "{in}" }')
    .transform((args) => JSON.stringify(args))
    .optional(),
  ext: z
    .array(Argument.min(1))
    .min(1)
    .transform((list) => addExtensions(list.join(',')))
    .optional(),
  exclude: z.array(NamePattern, 'must be a list of patterns, such as ["Extras", "*-trailer.*"]').optional(),
  allow_damaged: z.boolean().default(false),
  chunk: z.string(CHUNK).refine(isChunk, CHUNK).transform(parseChunkSec).optional(),
  ...Gateway.shape,
  subfolders: z.boolean().default(false),
  backup: z.boolean().default(true),
  settle_sec: z.int().min(1).max(MAX_SETTLE_SEC).optional(),
  at_once: z.int().min(1).max(64).default(1),
  priority: z.int().min(-1_000_000).max(1_000_000).optional(),
  uses: Uses.default({}),
  exclusive: z.boolean().default(false),
  timeout_sec: TimeoutSec.optional(),
});

export type WatchConfig = z.infer<typeof WatchKeys>;

function isChunk(text: string): boolean {
  try {
    parseChunkSec(text);
    return true;
  } catch {
    return false;
  }
}
