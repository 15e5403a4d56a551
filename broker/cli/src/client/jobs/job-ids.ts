/** Finds jobs by the ids that a user types. */
import { pullIdOf } from '@reelhost/daemon/tasks/benchmark';
import type { BrokerClient } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { findEntries, inBatches, type JobEntry } from './history.js';

/** Characters of an id that are shown and usually suffice. */
export const ID_SHOWN = 8;
/**
 * How many characters of a Bencher id are shown. These ids are UUIDv7, whose first 8 characters stay the same for 65 s,
 * and whose first 12 change every millisecond.
 */
const TIMED_ID_SHOWN = 12;

/** Returns the prefix of an id that commands show, which is usually enough for a user to name the job. */
export function shortId({ id, from }: { readonly id: string; readonly from?: JobEntry['from'] }): string {
  return from === 'bencher' ? withoutDashes(id).slice(0, TIMED_ID_SHOWN) : id.slice(0, ID_SHOWN);
}

/** {@link shortId}, or a function that shows more of an ambiguous id. See unique-ids.ts. */
export type IdFormat = typeof shortId;

/** Removes the dashes from a UUID, such as the id of a Bencher job, because the broker stores it without them. */
export function withoutDashes(id: string): string {
  return id.replaceAll('-', '').toLowerCase();
}

/** Finds the job whose id begins with `id`. @throws CommandError usage for no match or several */
export async function findJob(client: BrokerClient, id: string): Promise<JobEntry> {
  if (!/^[A-Za-z0-9][\w.-]{3,127}$/.test(id)) {
    throw new CommandError(ExitCode.usage, `"${id}" is not a job id; give at least its first 4 characters`);
  }
  let found = await findEntries(client, id);
  const plain = withoutDashes(id);
  if (found.length === 0 && plain !== id && plain.length >= 4) found = await findEntries(client, plain);
  // The id may be that of a Bencher job whose image is still being pulled. The broker then knows only the job that
  // pulls the image, so search for that job's id.
  if (found.length === 0 && plain.length >= TIMED_ID_SHOWN)
    found = (await findEntries(client, pullIdOf(plain))).filter(({ from }) => from === 'bencher');
  const [job] = found;
  if (job === undefined) throw new CommandError(ExitCode.usage, `no job id starts with ${id}; see: reelhost jobs`);
  if (found.length === 1) return job;
  const ids = found.map((each) => each.id).join('\n  ');
  throw new CommandError(ExitCode.usage, `several job ids start with ${id}; give more characters:\n  ${ids}`);
}

/**
 * Finds the jobs with these ids, in the given order and without duplicates. One argument may hold several ids, as
 * `"$(reelhost submit --jsonl …)"` does.
 */
export async function findJobs(client: BrokerClient, words: readonly string[]): Promise<JobEntry[]> {
  const found = await inBatches(splitIds(words), (id) => findJob(client, id));
  return [...new Map(found.map((job) => [job.id, job])).values()];
}

export function splitIds(words: readonly string[]): string[] {
  return words.flatMap((word) => word.trim().split(/[\s,]+/));
}

/** Whether the entry is one job of the broker. False for a session, which has a job for each op. */
export function isSingleJob({ id, ops }: JobEntry): boolean {
  return ops[0]?.id === id;
}

/** The broker's ids of jobs to wait for. @throws CommandError usage for a session */
export function singleJobIds(jobs: readonly JobEntry[]): string[] {
  const session = jobs.find((job) => !isSingleJob(job));
  if (session === undefined) return jobs.map(({ id }) => id);
  const why = 'only its gateway or program knows how it ends';
  throw new CommandError(ExitCode.usage, `cannot wait for ${shortId(session)}: it is a session, and ${why}`);
}
