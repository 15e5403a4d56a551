/**
 * Runs the jobs for successive versions of a watched file in order, so that the results come from the newest version.
 *
 * When a file changes, the watch waits for the earlier version's job to end, and collects the fingerprints of that
 * job's outputs. It then records the new job in its state file, and only then submits it. A later watch can thus find a
 * job that is still running, or that `reelhost retry` has queued again, even if the file has changed since.
 *
 * Two kinds of job are not recorded in advance, so a watch finds them again only while their file is unchanged:
 * - the job of a task without `{out}`, because the watch does not know its outputs
 * - a job submitted by a release before 0.12.0, if that watch stopped before it saw the outcome
 */

import { readOutputMarks } from '@reelhost/daemon/encodes/output-marks';
import { WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { codeOf, inspect } from '../../client/connect/connection.js';
import { isAwaited, setAwaited } from '../../client/state-dir/awaited-jobs.js';
import { jobIdOf, jobsOf } from '../records/identity.js';
import { type Memo, stateError, type WatchMemory } from '../records/memory.js';
import { resultFingerprints } from '../results/result-fingerprints.js';
import type { TaskKeeping } from '../results/task-keeping.js';
import { knowsResults, type Setup } from '../setup.js';

type Attempt = Omit<Memo, 'state'>;

/** A job that the broker still has. `createdAt` is in Unix milliseconds, and a retry keeps it. */
interface KeptJob {
  readonly state: string;
  readonly createdAt: number;
}

const NS_PER_MS = 1e6;
const ENDED = new Set(['completed', 'discarded', 'cancelled']);

export class CurrentJobs {
  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly keeping: TaskKeeping | undefined,
    private readonly stateDir: string,
  ) {}

  /**
   * Prepares the attempt `next` from the earlier jobs for the same file name. It adds the fingerprints of their outputs
   * and, if the file has changed, chooses the attempt number. The call is safe to repeat.
   * @returns the prepared attempt, or `waitFor` if a job for an earlier version of the file must end first
   * @throws UnrecordedJobError
   */
  async takeOver(client: BrokerClient, next: Attempt): Promise<Attempt | { readonly waitFor: JobHandle }> {
    const known = this.memory.of(next.name);
    if (!knowsResults(this.setup) || known === undefined) return next;
    const last = this.#withRetries(known);
    const { inherited } = last;
    // Read the outputs' fingerprints from the executor's files in the state directory, not from the broker, because
    // `reelhost clean` may have removed a successful job before any watch saw its outcome.
    const unseen = last.state === 'done' ? [] : jobsOf(last);
    const results = new Set([...last.results, ...unseen.flatMap((id) => readOutputMarks(this.stateDir, id) ?? [])]);
    if (last.identity === next.identity) return { ...next, results: [...results], inherited };
    let { supersededUpTo = 0 } = last;
    let ofTask: Attempt = last;
    // Check only the last version's jobs. That version was recorded only after this loop had seen the jobs of the one
    // before it end, and its record carries their fingerprints and their latest creation time.
    for (const id of jobsOf(last)) {
      const job = await findJob(client, id);
      const kept = typeof job === 'string' ? undefined : job;
      if (kept !== undefined && !ENDED.has(kept.state)) return { waitFor: client.attach(id) };
      supersededUpTo = Math.max(supersededUpTo, kept?.createdAt ?? 0);
      if (last.state === 'done') continue;
      for (const fingerprint of await this.#missedFingerprints(client, id, kept)) results.add(fingerprint);
      ofTask = (await this.keeping?.collect(client, ofTask, id))?.memo ?? ofTask;
    }
    const attempt = await this.#firstAttempt(client, next, supersededUpTo);
    const isBackupPending = last.displaces === true && last.state !== 'done';
    const isMovedBack = attempt > 0 && !isSameFile(last, next) && !isFetchedAgain(last, next, supersededUpTo);
    const displaces = isBackupPending || isMovedBack ? true : undefined;
    const history = { supersededUpTo, attempt, firstAttempt: attempt, displaces };
    if (this.keeping === undefined) return { ...next, ...history, results: [...results], inherited };
    return { ...next, ...history, results: ofTask.results, inherited: ofTask.inherited, madeDuring: ofTask.madeDuring };
  }

  /**
   * Protects the job from `reelhost clean`. If the watch knows where its jobs write their results, this also records
   * the job in the state file. Call it before submitting the job.
   * @throws UnrecordedJobError
   */
  async expect(client: BrokerClient, next: Attempt, job: string): Promise<void> {
    if (knowsResults(this.setup)) this.#record(next, await findJob(client, job));
    setAwaited(this.stateDir, job, true);
  }

  #record(next: Attempt, job: KeptJob | string): void {
    const last = this.memory.of(next.name);
    const isSame = last?.identity === next.identity;
    try {
      // Carry over `edit`, which counts the successive jobs during which the file has changed. Without that count, a
      // task that edits its input file would be resubmitted for ever.
      const kept = { edit: last?.edit, ...(isSame && last.lostFolder === true && { lostFolder: true }) };
      // Do not record a completed job as unfinished, because another watch may already have recorded its success.
      if (typeof job === 'string' || job.state !== 'completed') this.memory.add({ ...next, ...kept, state: 'again' });
    } catch (cause) {
      throw stateError(this.stateDir, 'write', cause);
    }
    for (const id of last === undefined || isSame ? [] : jobsOf(last)) {
      setAwaited(this.stateDir, id, false);
      new WatchedJob(this.stateDir, id).remove();
    }
  }

  /**
   * Returns the file's record `known`, updated from the state file. Another watch that was started with `--retry` may
   * have added later attempts there.
   */
  #withRetries(known: Memo): Memo {
    if (known.state === 'done') return known;
    try {
      const stored = this.memory.readStored(known.name) ?? known;
      if (stored.identity === known.identity && stored.attempt > known.attempt) return stored;
      return { ...known, results: [...known.results, ...stored.results], inherited: stored.inherited };
    } catch (cause) {
      throw stateError(this.stateDir, 'read', cause);
    }
  }

  /**
   * Returns the fingerprints of a completed encode's unedited outputs, so that the file's next job may overwrite them.
   * The paths come from the job's result, because an executor before 0.12.0 stores no fingerprints itself.
   */
  async #missedFingerprints(client: BrokerClient, id: string, job: KeptJob | undefined): Promise<readonly string[]> {
    if (this.setup.options.task !== undefined || job?.state !== 'completed') return [];
    return resultFingerprints(this.stateDir, id, (await client.result(id)).result, []);
  }

  /**
   * Chooses the first attempt number for this version of the file, which determines the job id.
   *
   * If an earlier version of the file has returned, the numbers of that version's old jobs are skipped, because their
   * outputs have been replaced since. A job created after the time `supersededUpTo` is reused instead, because a
   * concurrent watch has just submitted it.
   */
  async #firstAttempt(client: BrokerClient, { name, identity }: Attempt, supersededUpTo: number): Promise<number> {
    for (let attempt = 0; ; attempt += 1) {
      const id = jobIdOf(identity, attempt);
      const job = await findJob(client, id);
      if (job === 'not_found' || (job !== 'job_expired' && job.createdAt > supersededUpTo)) return attempt;
      // If a concurrent watch has stored an attempt number for this version, use it. The check of the creation time
      // above can miss that watch's job, because a removed job has no such time and the clock may have been set back.
      const stored = this.memory.readStored(name);
      const isRemoved = job === 'job_expired';
      if (stored?.identity === identity && (isRemoved || (stored.supersededUpTo ?? 0) >= supersededUpTo))
        return stored.firstAttempt ?? 0;
      // Keep the number of a removed job whose outcome a watch still awaits. Check the job's marker file in
      // `awaited/`, because earlier releases did not record running jobs in the state file.
      if (isRemoved && isAwaited(this.stateDir, id)) return attempt;
    }
  }
}

/**
 * Whether both attempts are for one file on disk, which may have been edited. `birth` alone is not enough, because two
 * files that were created within one clock tick share it.
 */
function isSameFile(last: Attempt, next: Attempt): boolean {
  return last.birth === next.birth && (last.inode ?? next.inode) === next.inode;
}

/**
 * Whether the file of `next` is a fresh copy of the file of `last`, with the same size and mtime.
 *
 * A fresh copy can reuse an old inode number, and then looks like an old file that was moved back into the folder.
 * Unlike that old file, it was created after the job of `last`. The job's time is `supersededUpTo`, or `last.begunAt`
 * if the broker has removed the job.
 */
function isFetchedAgain(last: Attempt, next: Attempt, supersededUpTo: number): boolean {
  const hasCreationTime = next.birth !== next.inode;
  if (last.begunAt === undefined || last.mark !== next.mark || !hasCreationTime) return false;
  return Number(next.birth) / NS_PER_MS > Math.max(supersededUpTo, last.begunAt);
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
