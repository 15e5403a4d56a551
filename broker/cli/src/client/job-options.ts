/** Turns the flags that commands share into the options of a job. */
import type { BrokerClient, EnqueueRequest } from '@reelhost/sdk';
import { findJobs, singleJobIds } from './job-ids.js';

/** The longest that the broker allows. Its own default of 30 s would end most real work. */
const TIMEOUT_MS = 86_400_000;

/** Durations are milliseconds. */
export interface JobFlags {
  readonly priority?: number;
  /** Ids as they were typed. */
  readonly after?: readonly string[];
  readonly uses?: Readonly<Record<string, number>>;
  readonly exclusive?: boolean;
  readonly timeout?: number;
  readonly delay?: number;
  readonly retries?: number;
  readonly queue?: string;
}

export type JobOptions = Omit<EnqueueRequest, 'task' | 'args'>;

/** What a task's program inherits from this command. Brokers before 0.3.0 refuse the option `umask`. */
export function submitter(client: BrokerClient): Pick<JobOptions, 'cwd' | 'umask'> {
  const takesUmask = !/^0\.[0-2]\./.test(client.terms.brokerVersion ?? '0.0.0');
  return { cwd: process.cwd(), umask: takesUmask ? process.umask() : undefined };
}

/** @throws CommandError usage for an id of `--after` that names no job, or several */
export async function jobOptions(client: BrokerClient, flags: JobFlags): Promise<JobOptions> {
  const { priority, uses, exclusive, retries, queue, timeout = TIMEOUT_MS, delay } = flags;
  const after = flags.after && singleJobIds(await findJobs(client, flags.after));
  return { priority, after, uses, exclusive, retries, queue, timeoutMs: timeout, delayMs: delay };
}
