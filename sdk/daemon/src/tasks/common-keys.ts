/** Defines the keys and values that several tables of the configuration share. */
import { MAX_JOB_TIMEOUT_MS_EXTENSION, type ResourceCounts, readUses } from '@reelhost/protocol';
import { z } from 'zod';
import { HIGHEST_INPUT_LIMITS } from './offered-args.js';

export const Argument = z.string().refine((text) => !text.includes('\0'), 'must not contain a NUL character');

export const TimeoutSec = z
  .int()
  .min(1)
  .max(MAX_JOB_TIMEOUT_MS_EXTENSION / 1_000);

export const Uses = z.unknown().transform((value, context): ResourceCounts => {
  const counts = readUses(value);
  if (typeof counts !== 'string') return counts;
  context.addIssue({ code: 'custom', message: `${counts}; write ["gpu"] or { cpu = 4 }` });
  return z.NEVER;
});

/** The keys by which a `[[task]]` or a `[[watch]]` sends its work to a fleet. */
export const Gateway = z.object({
  gateway: z.url({ protocol: /^https?$/, error: 'must be an address such as https://gateway.example.com' }).optional(),
  token_file: Argument.min(1).optional(),
  ca_file: Argument.min(1).optional(),
  org: Argument.min(1).optional(),
});

const INPUTS = 'must be a list of the names of arguments, such as ["assets"]; a job gives their paths';
/** An argument's name follows the same rule as a name in a placeholder. */
const ARGUMENT_NAME = /^[\p{L}_][\p{L}\p{N}_-]{0,63}$/u;
const MAX_INPUT_NAMES = 32;

export const Inputs = z
  .array(z.string(INPUTS).regex(ARGUMENT_NAME, INPUTS), INPUTS)
  .max(MAX_INPUT_NAMES, `must have at most ${MAX_INPUT_NAMES} names; one argument can list many paths`)
  .refine((names) => !names.includes('out'), 'must not have out, which names the outputs')
  .transform((names) => [...new Set(names)]);

export const InputLimitKeys = z.object({
  max_input_files: z.int().min(1).max(HIGHEST_INPUT_LIMITS.maxFiles).optional(),
  max_input_bytes: z.int().min(1).max(HIGHEST_INPUT_LIMITS.maxBytes).optional(),
});
