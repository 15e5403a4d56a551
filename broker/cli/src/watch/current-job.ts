/**
 * Gives each file name one current job, so that its results come from the file's present version.
 *
 * Order of events: the job of the earlier version has ended → the fingerprints of its results are taken → the new job
 * is recorded → it is submitted. So the record identifies a job that has outlived its watch, or that `reelhost retry`
 * has queued again, even if the file has changed since.
 *
 * The watch does not know the results of a task without `{out}`, so it finds that task's job again only while the file
 * is unchanged. The same holds for a job that a release before 0.12.0 has left without a record.
 */
import { fileErrorMessage, readOutputMarks } from '@reelhost/daemon/internal';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { isAwaited, setAwaited } from '../client/awaited-jobs.js';
import { codeOf, inspect } from '../client/connection.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { jobIdOf } from './identity.js';
import type { Memo, WatchMemory } from './memory.js';
import type { OldResults } from './old-results.js';
import { resultFingerprints } from './result-fingerprints.js';
import { knowsResults, type Setup } from './setup.js';

type Attempt = Omit<Memo, 'state'>;

/** A job that the broker still has. `createdAt` is in Unix milliseconds, and a retry keeps it. */
interface KeptJob {
  readonly state: string;
  readonly createdAt: number;
}

const NS_PER_MS = 1e6;
const ENDED = new Set(['completed', 'discarded', 'cancelled']);

/** The job's record could not be read or written, so the job must not be submitted yet. */
export class UnrecordedJobError extends CommandError {}

export class CurrentJobs {
  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly oldResults: OldResults,
    private readonly stateDir: string,
  ) {}

  /**
   * Completes `next` with the results and attempt numbers of earlier jobs for the same file name. Nothing is stored, so
   * a call after an interruption finds the same jobs.
   * @returns the attempt to begin, or the job of the file's earlier version, which must end first
   * @throws UnrecordedJobError
   */
  async takeOver(client: BrokerClient, next: Attempt): Promise<Attempt | { readonly waitFor: JobHandle }> {
    const known = this.memory.of(next.name);
    if (!knowsResults(this.setup) || known === undefined) return next;
    const last = this.#withRetries(known);
    const { inherited } = last;
    // Read the fingerprints that the executor has stored, because `reelhost clean` may have removed a successful job
    // before any watch saw its outcome.
    const unseen = last.state === 'done' ? [] : jobsOf(last);
    const results = new Set([...last.results, ...unseen.flatMap((id) => readOutputMarks(this.stateDir, id) ?? [])]);
    if (last.identity === next.identity) return { ...next, results: [...results], inherited };
    let { supersededUpTo = 0 } = last;
    for (const id of jobsOf(last)) {
      const job = await findJob(client, id);
      const kept = typeof job === 'string' ? undefined : job;
      if (kept !== undefined && !ENDED.has(kept.state)) return { waitFor: client.attach(id) };
      supersededUpTo = Math.max(supersededUpTo, kept?.createdAt ?? 0);
      if (last.state !== 'done')
        for (const fingerprint of await this.#missedFingerprints(client, id, kept)) results.add(fingerprint);
    }
    // A file that returns unchanged, as on a reinserted memory card, keeps its old job.
    const attempt = this.oldResults.mayHaveGone(known) ? 0 : await this.#firstAttempt(client, next, supersededUpTo);
    const isBackupPending = last.displaces === true && last.state !== 'done';
    const isMovedBack = attempt > 0 && !isSameFile(last, next) && !isFetchedAgain(last, next, supersededUpTo);
    const displaces = isBackupPending || isMovedBack ? true : undefined;
    return { ...next, results: [...results], inherited, supersededUpTo, attempt, firstAttempt: attempt, displaces };
  }

  /**
   * Protects the job from `reelhost clean` and, if the watch knows its results, records it as the file's current job.
   * Call this before submitting the job. @throws UnrecordedJobError
   */
  async expect(client: BrokerClient, next: Attempt, job: string): Promise<void> {
    if (knowsResults(this.setup)) this.#record(next, await findJob(client, job));
    setAwaited(this.stateDir, job, true);
  }

  #record(next: Attempt, job: KeptJob | string): void {
    const last = this.memory.of(next.name);
    const isSame = last?.identity === next.identity;
    try {
      // Keep `edit`, because without its count a task that edits its file in place would be resubmitted for ever.
      const kept = { edit: last?.edit, ...(isSame && last.lostFolder === true && { lostFolder: true }) };
      // Do not record a completed job as unfinished, because another watch may already have recorded its success.
      if (typeof job === 'string' || job.state !== 'completed') this.memory.add({ ...next, ...kept, state: 'again' });
    } catch (cause) {
      throw this.#stateError('write', cause);
    }
    if (last !== undefined && !isSame) for (const id of jobsOf(last)) setAwaited(this.stateDir, id, false);
  }

  /** A second watch with `--retry` may have made further attempts, which only the stored record shows. */
  #withRetries(known: Memo): Memo {
    if (known.state === 'done') return known;
    try {
      const stored = this.memory.readStored(known.name) ?? known;
      if (stored.identity === known.identity && stored.attempt > known.attempt) return stored;
      return { ...known, results: [...known.results, ...stored.results], inherited: stored.inherited };
    } catch (cause) {
      throw this.#stateError('read', cause);
    }
  }

  #stateError(access: 'read' | 'write', cause: unknown): UnrecordedJobError {
    const problem = `cannot ${access} the watch's state in ${this.stateDir}: ${fileErrorMessage(cause)}`;
    return new UnrecordedJobError(ExitCode.unhealthy, `${problem}; check that disk`, { cause });
  }

  /** Takes the fingerprints from a completed encode's result, because an executor before 0.12.0 stores none. */
  async #missedFingerprints(client: BrokerClient, id: string, job: KeptJob | undefined): Promise<readonly string[]> {
    if (this.setup.options.task !== undefined || job?.state !== 'completed') return [];
    return resultFingerprints(this.stateDir, id, (await client.result(id)).result, []);
  }

  /**
   * Chooses the first attempt number, and thereby the job id, for this version of the file. If the file had this
   * version before, the jobs of that time are skipped, because their results were replaced since. A job created after
   * `supersededUpTo` comes from a concurrent watch, and is reused.
   */
  async #firstAttempt(client: BrokerClient, { name, identity }: Attempt, supersededUpTo: number): Promise<number> {
    for (let attempt = 0; ; attempt += 1) {
      const id = jobIdOf(identity, attempt);
      const job = await findJob(client, id);
      if (job === 'not_found' || (job !== 'job_expired' && job.createdAt > supersededUpTo)) return attempt;
      // Use the attempt number that a concurrent watch has stored. The job's creation time is less reliable, because a
      // removed job has none, and the clock may have been set back.
      const stored = this.memory.readStored(name);
      const isRemoved = job === 'job_expired';
      if (stored?.identity === identity && (isRemoved || (stored.supersededUpTo ?? 0) >= supersededUpTo))
        return stored.firstAttempt ?? 0;
      // An earlier release stored no record of a running job. Only the job's marker file in `awaited/` then shows that
      // a watch still expects its outcome.
      if (isRemoved && isAwaited(this.stateDir, id)) return attempt;
    }
  }
}

/** Compares the inodes too, because two files that were created within one clock tick have the same `birth`. */
function isSameFile(last: Attempt, next: Attempt): boolean {
  return last.birth === next.birth && (last.inode ?? next.inode) === next.inode;
}

/**
 * Whether `next` is a fresh copy of the file `last`, with the same size and mtime. A fresh copy can reuse an old inode
 * number, and then looks like an old file that was moved back. The creation time tells them apart, because only a fresh
 * copy is newer than the job of `last`. `begunAt` gives that job's time if the broker has removed the job.
 */
function isFetchedAgain(last: Attempt, next: Attempt, supersededUpTo: number): boolean {
  const hasCreationTime = next.birth !== next.inode;
  if (last.begunAt === undefined || last.mark !== next.mark || !hasCreationTime) return false;
  return Number(next.birth) / NS_PER_MS > Math.max(supersededUpTo, last.begunAt);
}

/** The ids of all attempts at this version, because `reelhost retry` can queue any of them again. */
function jobsOf({ identity, attempt, firstAttempt = 0 }: Attempt): string[] {
  return Array.from({ length: attempt - firstAttempt + 1 }, (_, at) => jobIdOf(identity, firstAttempt + at));
}

async function findJob(client: BrokerClient, id: string): Promise<KeptJob | 'not_found' | 'job_expired'> {
  try {
    const { data } = await inspect(client, 'job', { id });
    return { state: data.state, createdAt: data.created_at ?? 0 };
  } catch (error) {
    const code = codeOf(error);
    if (code === 'not_found' || code === 'job_expired') return code;
    throw error;
  }
}
