/** Turns the flags that commands share into the options of a job. */

import { MAX_JOB_TIMEOUT_MS, MAX_JOB_TIMEOUT_MS_EXTENSION } from '@reelhost/protocol';
import { type JobLabels, labelsOf, MAX_JOB_NAME_BYTES } from '@reelhost/protocol/internal';
import type { BrokerClient, EnqueueRequest } from '@reelhost/sdk';
import { currentFolder } from '../../config/utf8-names.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { formatDuration } from '../../terminal/amounts.js';
import { findJobs, singleJobIds } from './job-ids.js';

/** The flags that set a job's options. Durations are in milliseconds. */
export interface JobFlags extends JobLabels {
  readonly priority?: number;
  /** The job ids of `--after`, as the user typed them. */
  readonly after?: readonly string[];
  readonly runIf?: EnqueueRequest['runIf'];
  readonly uses?: Readonly<Record<string, number>>;
  readonly exclusive?: boolean;
  /** `Infinity` for no limit. */
  readonly timeout?: number;
  readonly delay?: number | Date;
  readonly at?: Date;
  readonly retries?: number;
  readonly queue?: string;
}

export type JobOptions = Omit<EnqueueRequest, 'task' | 'args'>;

/** What a task's program inherits from this command. */
export function submitter(cwd = currentFolder()): Pick<JobOptions, 'cwd' | 'umask'> {
  return { cwd, umask: process.umask() };
}

/**
 * `flags.name` must be a name that the user has typed, because a gateway's operator may see it.
 * @throws CommandError usage for an id of `--after` that names no job or several, and for too long a timeout
 */
export async function jobOptions(client: BrokerClient, flags: JobFlags): Promise<JobOptions> {
  const { priority, runIf, uses, exclusive, retries, queue, delay } = flags;
  const after = flags.after && singleJobIds(await findJobs(client, flags.after));
  const start = typeof delay === 'number' ? { delayMs: delay } : { runAt: (flags.at ?? delay)?.getTime() };
  return {
    priority,
    after,
    runIf,
    uses,
    exclusive,
    retries,
    queue,
    ...labelsOf(flags),
    name: jobName(flags.name),
    named: flags.name !== undefined || undefined,
    timeoutMs: timeoutOf(client, flags.timeout),
    ...start,
  };
}

/** Replaces unprintable characters and shortens the name, so that its text cannot make the broker reject the job. */
export function jobName(name: string | undefined): string | undefined {
  if (!name) return undefined;
  const printable = name.replace(/[\p{Cc}\p{Cs}]/gu, '?');
  const { read } = new TextEncoder().encodeInto(printable, new Uint8Array(MAX_JOB_NAME_BYTES));
  return printable.slice(0, read);
}

/**
 * Returns the job's timeout, which defaults to the broker's maximum. The broker's own default of 30 s would end most
 * real work.
 */
export function timeoutOf(client: BrokerClient, timeout: number | undefined, name = '--timeout'): number {
  const maxMs = client.terms.maxTimeoutMs ?? MAX_JOB_TIMEOUT_MS;
  if (timeout === undefined) return maxMs;
  const wanted = Math.min(timeout, MAX_JOB_TIMEOUT_MS_EXTENSION);
  if (wanted <= maxMs) return wanted;
  const limit = formatDuration(maxMs);
  throw new CommandError(
    ExitCode.usage,
    `${name}: this host allows at most ${limit}; see max_timeout_ms in [broker] args`,
  );
}
