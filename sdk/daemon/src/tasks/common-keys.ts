/** Defines the keys and values that several tables of the configuration share. */
import { MAX_JOB_TIMEOUT_MS_EXTENSION, type ResourceCounts, readUses } from '@reelhost/protocol';
import { z } from 'zod';

export const Argument = z.string().refine((text) => !text.includes('\0'), 'must not contain a NUL character');

export const TimeoutSec = z.int().min(1).max(MAX_JOB_TIMEOUT_MS_EXTENSION / 1_000);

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

