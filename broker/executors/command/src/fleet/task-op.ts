/**
 * Defines the op `task.NAME`, which the sending and the offering host share. See "Offered tasks" in
 * docs/reference/remote-protocol.md.
 */

import { z } from 'zod';
import { extensionOf, plainName } from '../files/out-name.js';
import { MAX_OUTPUTS } from '../files/output-rule.js';
import { MAX_PACKS } from './inputs/input-list.js';

export const JOB_TYPE = 'video.compile';
/**
 * Ends the `detail` of a job's progress if the job has not started, which tells the sender that it may move the job to
 * another host. The stage `waiting` alone does not show that, because a running task can report that stage too.
 */
export const CANNOT_START = '; the task cannot start yet';

/** The value of `out` for the whole folder of outputs. */
export const WHOLE_FOLDER = './';

/**
 * The op's arguments. `file` and `out` reach a command line, so they may contain no character that is special to a
 * shell, a pattern or a filter.
 */
export const TaskRequest = z.strictObject({
  file: z
    .string()
    .refine((name) => name === inputName(name), 'must be "input" and an extension')
    .optional(),
  /** Replaces `file`, and says that the input list and this many packs are staged. See inputs/input-list.ts. */
  inputs: z.strictObject({ packs: z.int().min(0).max(MAX_PACKS) }).optional(),
  out: z
    .string()
    .refine((name) => name === WHOLE_FOLDER || (name !== '' && name === plainName(name)), 'must be a plain file name')
    .optional(),
  values: z.record(z.string(), z.unknown()).default({}),
});

const SentFile = z.object({ path: z.string(), bytes: z.int().min(0) });

/**
 * One output of the task. `suffix` is the part of its path after `out`, such as `.txt` or `/pages/1.png`. A folder has
 * no `file`.
 */
const Output = z.object({ suffix: z.string(), file: SentFile.optional() });

/** The op's result. A failed task gives a reply too, because the error of an op cannot carry details. */
export const TaskReply = z.object({
  /** Non-zero if the task has failed. */
  exitCode: z.number(),
  stderrTail: z.string().optional(),
  resultJson: z.string().default('null'),
  /** True if the result comes from a `[[task]]` and not from an executor. */
  isCommand: z.boolean().optional(),
  error: z
    .object({ type: z.string(), message: z.string(), retryable: z.boolean(), details: z.unknown().optional() })
    .optional(),
  outputs: z.array(Output).max(MAX_OUTPUTS).default([]),
  /** The files that the task has written or changed besides its outputs. They are not sent back. */
  ignored: z.array(z.string()).default([]),
  /** The job's warnings, for example about files that its sandbox has discarded. They also appear in `stderr`. */
  warnings: z.array(z.string()).default([]),
  /** The file with the standard output, if the result does not hold all of it. */
  stdout: SentFile.optional(),
  stderr: z.string().default(''),
});

export type TaskRequest = z.infer<typeof TaskRequest>;
export type SentFile = z.infer<typeof SentFile>;
export type TaskReply = z.infer<typeof TaskReply>;

/** Returns the name that an input file gets on the runner: `input` plus the file's own extension. */
export function inputName(name: string): string {
  return `input${extensionOf(name)}`;
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}
