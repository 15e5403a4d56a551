/** The op `task.NAME`, as the sending and the offering host both read it. docs/reference/remote-protocol.md, Offered tasks. */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { MAX_PACKS } from './inputs/input-list.js';

export const JOB_TYPE = 'video.compile';
/** Files and folders that one job may return. */
export const MAX_OUTPUTS = 10_000;
/** Ends the detail of the stage `waiting` if the job may move. The stage alone can also be that of a task that runs. */
export const CANNOT_START = '; the task cannot start yet';

const NOT_PLAIN = /^[.-]|[^\p{L}\p{M}\p{N}_.-]/u;
const EXTENSION = /(?:\.[\p{L}\p{M}\p{N}_-]{1,16}){1,2}$/u;
/** Leaves the program room for its own endings. */
const MAX_OUT_BYTES = 200;

/** The two names reach a command line, so they have no character that a shell, a pattern or a filter would read. */
export const TaskRequest = z.strictObject({
  file: z
    .string()
    .refine((name) => name === inputName(name), 'must be "input" and an extension')
    .optional(),
  /** In place of `file`: the list of the inputs and so many packs are staged. See inputs/input-list.ts. */
  inputs: z.strictObject({ packs: z.int().min(0).max(MAX_PACKS) }).optional(),
  out: z
    .string()
    .refine((name) => name !== '' && name === plainName(name), 'must be a plain file name')
    .optional(),
  values: z.record(z.string(), z.unknown()).default({}),
});

const SentFile = z.object({ path: z.string(), bytes: z.int().min(0) });

/** `suffix` follows the name of `out`: `.txt`, or `/pages/1.png`. A folder has no `file`. */
const Output = z.object({ suffix: z.string(), file: SentFile.optional() });

/** A task that has failed is a reply too, because the error of an op has no room for details. */
export const TaskReply = z.object({
  /** Not 0 if the task has failed. */
  exitCode: z.number(),
  stderrTail: z.string().optional(),
  resultJson: z.string().default('null'),
  error: z
    .object({ type: z.string(), message: z.string(), retryable: z.boolean(), details: z.unknown().optional() })
    .optional(),
  outputs: z.array(Output).max(MAX_OUTPUTS).default([]),
  /** What the task has written besides. */
  ignored: z.array(z.string()).default([]),
  /** What the task's sandbox has not kept. `stderr` has the same text. */
  warnings: z.array(z.string()).default([]),
  /** Set if the result does not hold all of it. */
  stdout: SentFile.optional(),
  stderr: z.string().default(''),
});

export type TaskRequest = z.infer<typeof TaskRequest>;
export type SentFile = z.infer<typeof SentFile>;
export type Output = z.infer<typeof Output>;
export type TaskReply = z.infer<typeof TaskReply>;

/** What the input is called on the runner. */
export function inputName(name: string): string {
  return `input${extensionOf(name)}`;
}

/** What `out` is called on the runner. A plain name stays, because a program may write it into a playlist. */
export function plainName(name: string): string {
  const alias = aliasOf(name);
  return alias === undefined ? name : alias + extensionOf(name);
}

/** Undefined for a plain name. No file contains an alias by chance, and no format escapes it. */
export function aliasOf(name: string): string | undefined {
  if (!NOT_PLAIN.test(name) && Buffer.byteLength(name) <= MAX_OUT_BYTES) return undefined;
  return `out${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
}

export function extensionOf(name: string): string {
  return EXTENSION.exec(name)?.[0] ?? '';
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}
