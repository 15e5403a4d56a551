/**
 * Warns if the inputs of a job for a fleet have changed since the job's submission. The journal keeps the submission
 * time across restarts and retries.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import type { TaskContext } from '@reelhost/sdk';
import { InputHistory } from '../../files/input-history.js';
import { inputsDue } from '../../files/job-origin.js';
import { type SeenInputs, savedSince, savedWarnings } from '../../files/saved-inputs.js';

const UNCHECKED = 'the broker did not say when the job was submitted, so its inputs may have changed since';

export type CheckedJob = Pick<TaskContext, 'jobId' | 'task' | 'after' | 'terms'>;

/** Produces the warnings about changed inputs. All jobs of a task share one instance, and so one input history. */
export class SavedCheck {
  #history: InputHistory | undefined;

  /** @param socket the path of the broker's socket */
  constructor(
    private readonly socket: string | undefined,
    private readonly defaultOut?: unknown,
  ) {}

  async warningsFor(job: CheckedJob, seen: Omit<SeenInputs, 'task'>): Promise<string[]> {
    if (seen.places.length === 0) return [];
    const due = await inputsDue(this.socket, job, this.defaultOut).catch(() => undefined);
    if (due === undefined) return [UNCHECKED];
    this.#history ??= new InputHistory(historyFileOf(job));
    return savedWarnings(await savedSince(due, { ...seen, task: job.task }, this.#history));
  }
}

export function historyFileOf({ task, terms }: CheckedJob): string | undefined {
  const stateDir = stateDirOf(terms);
  return stateDir && join(stateDir, 'sent-inputs', createHash('sha256').update(task).digest('hex').slice(0, 32));
}
