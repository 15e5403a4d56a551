/**
 * Stores the commands of `reelhost edit`, and retries the jobs that have ended. It must never leave a job with a command
 * other than the one that ran, and never retry a job with its old command. The order of events is:
 *
 * 1. Stage each command. The job's next attempt runs it (see command-edit.ts).
 * 2. Read the jobs again. Skip each that has started or ended since the editor opened.
 * 3. Commit the command of each job that waits or has never run.
 * 4. Retry the jobs that have ended. Commit the command of each that was requeued, and discard the others.
 */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { commitEdit, discardEdit, stageEdit } from '@reelhost/daemon/commands/command-edit';
import { readNextCommand, readOrderedCommand } from '@reelhost/daemon/commands/command-order';
import { LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import type { JobView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { entryOf, inBatches } from '../client/jobs/history.js';
import { loadSqlite } from '../client/state-dir/lock-database.js';
import { readSkippedSteps, skippedStepsText } from '../client/steps/step-replays.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { lastOutputRun } from '../logs/job-output.js';
import { changedInputRefusals } from './changed-inputs.js';
import { type JobViews, readViews } from './dependency-order.js';
import type { Change, ListedCommand } from './edit-file.js';
import { retryAll } from './retry.js';

/** A job as it was when the editor opened. */
export interface OpenedJob extends ListedCommand {
  readonly view: JobView;
}

export type Edit = Change<OpenedJob>;

export interface EditOutcome {
  readonly id: string;
  readonly name: string | undefined;
  readonly isChanged: boolean;
  /** Why the job was not changed, or else why it was not retried. */
  readonly refusal: string | undefined;
  /** If the job was retried, the dependents that were requeued with it. */
  readonly revived: readonly string[] | undefined;
  /** Names the finished steps that a retried script does not run again. */
  readonly stepsNote: string | undefined;
}

export function hasEnded({ completed_at: completedAt }: JobView): boolean {
  return typeof completedAt === 'number';
}

/** Applies the edits, and prints nothing. It can be repeated after a lost connection. @throws CommandError */
export async function applyEdits(client: BrokerClient, edits: readonly Edit[]): Promise<EditOutcome[]> {
  const stateDir = requireStateDir(client);
  const lock = await lockEdits(stateDir);
  // Ignore the first Ctrl-C, which would leave commands staged.
  const ignore = (): void => undefined;
  process.once('SIGINT', ignore);
  try {
    const { skipped, ended } = await changeWaiting(client, edits);
    const entries = ended.map((view) => entryOf([view]));
    const steps = new Map(
      await inBatches(entries, async ({ id }) => [id, await readSkippedSteps(client, id)] as const),
    );
    const changed = changedInputRefusals(stateDir, entries, steps);
    const { retried, refusals } = await retryAll(client, entries, changed).finally(() => settleRetried(client, ended));
    const wasEnded = new Set(ended.map(({ id }) => id));
    return edits.map(({ job: { id, view }, argv }) => {
      const isChanged = isDeepStrictEqual(readOrderedCommand(stateDir, id)?.argv, argv);
      const isRetried = wasEnded.has(id) && !refusals.has(id);
      const replayed = isRetried ? steps.get(id) : undefined;
      return {
        id,
        name: view.name,
        isChanged,
        refusal: refusals.get(id) ?? (isChanged ? undefined : skipped.get(id)),
        revived: isRetried ? (retried.get(id) ?? []) : undefined,
        stepsNote: replayed && skippedStepsText(id, replayed),
      };
    });
  } finally {
    process.off('SIGINT', ignore);
    lock.release();
  }
}

/** Keeps two commands from staging at once, because one could then commit the command that the other must discard. */
async function lockEdits(stateDir: string): Promise<LifeLock> {
  try {
    return LifeLock.take(join(stateDir, 'edit.lock'), await loadSqlite());
  } catch (error) {
    if (!(error instanceof LockedError)) throw error;
    throw new CommandError(ExitCode.tryAgain, 'another "reelhost edit" is storing its changes; try again');
  }
}

/** Steps 1 to 3. Only the jobs in `ended` can still have a staged command afterwards. */
async function changeWaiting(
  client: BrokerClient,
  edits: readonly Edit[],
): Promise<{ skipped: Map<string, string>; ended: JobView[] }> {
  const stateDir = requireStateDir(client);
  const skipped = new Map<string, string>();
  const staged: OpenedJob[] = [];
  let views: JobViews;
  try {
    for (const { job, argv } of edits) {
      const stored = readNextCommand(stateDir, job.id, job.view.attempt);
      if (stored === null) skipped.set(job.id, 'it was removed meanwhile');
      else if (!isDeepStrictEqual(stored.argv, job.argv)) skipped.set(job.id, 'its command was edited meanwhile');
      else {
        const edited = { attempt: job.view.attempt, run: lastOutputRun(stateDir, job.id) };
        staged.push(job);
        stageEdit(stateDir, job.id, { ...stored, argv, edited });
      }
    }
    views = await readViews(client, staged);
  } catch (error) {
    for (const { id } of staged) discardEdit(stateDir, id);
    throw error;
  }
  const ended: JobView[] = [];
  for (const { id, view: before } of staged) {
    const now = views.get(id);
    const reason = now && whySkipped(before, now);
    if (now === undefined || reason !== undefined) {
      skipped.set(id, reason ?? 'it was removed meanwhile');
      discardEdit(stateDir, id);
      continue;
    }
    if (hasEnded(now)) ended.push(now);
    if (!hasEnded(now) || (now.attempt === 0 && !now.started_at)) commitEdit(stateDir, id);
  }
  return { skipped, ended };
}

function whySkipped(before: JobView, now: JobView): string | undefined {
  if (now.state === 'executing' || now.attempt !== before.attempt) return 'it has started meanwhile';
  if (!hasEnded(now) || now.completed_at === before.completed_at) return undefined;
  return now.state === 'cancelled' ? 'it was cancelled meanwhile' : 'it has ended meanwhile';
}

/**
 * Finishes step 4. It asks the broker which jobs were requeued, because a retry whose reply was lost may have happened.
 * If the broker does not answer, the commands stay staged, so that such a job does not run its old one.
 */
async function settleRetried(client: BrokerClient, ended: readonly JobView[]): Promise<void> {
  const stateDir = requireStateDir(client);
  const views = await readViews(client, ended);
  for (const { id, completed_at: completedAt } of ended) {
    const now = views.get(id);
    if (now === undefined || now.completed_at === completedAt) discardEdit(stateDir, id);
    else commitEdit(stateDir, id);
  }
}
