/**
 * Records on which runners a task's latest jobs have failed, so that a retry can avoid those runners. The record
 * survives a standby or a restart of the sender. A failure to read or write it never fails a job.
 */
import { hash } from 'node:crypto';
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import type { TaskContext } from '@reelhost/sdk';

/** How many failed jobs are remembered for a retry. The oldest is forgotten first. */
export const MAX_REMEMBERED = 10_000;

/**
 * Stores one line of JSON for each failure: the job's id and its runners. Only the task's own process writes the file.
 */
export class FailedRunners {
  readonly #file: string | undefined;
  readonly #earlier = new Map<string, readonly string[]>();

  constructor({ task, terms }: Pick<TaskContext, 'task' | 'terms'>) {
    const stateDir = stateDirOf(terms);
    const file = stateDir && join(stateDir, 'failed-runners', hash('sha256', task).slice(0, 32));
    this.#file = file;
    if (!file) return;
    tolerate(() => {
      const lines = readFileSync(file, 'utf8').split('\n');
      const kept = lines.slice(-MAX_REMEMBERED);
      for (const line of kept) tolerate(() => this.#earlier.set(...(JSON.parse(line) as [string, string[]])));
      if (kept.length < lines.length) writeWhole(file, kept.join('\n'), { flush: false });
    });
  }

  /** Returns the runners that earlier processes have recorded for this job. */
  of(jobId: string): readonly string[] {
    return this.#earlier.get(jobId) ?? [];
  }

  note(jobId: string, runnerIds: readonly string[]): void {
    const file = this.#file;
    if (!file || runnerIds.length === 0) return;
    tolerate(() => {
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
      // Write the newline first, so that a torn line does not corrupt the next one.
      appendFileSync(file, `\n${JSON.stringify([jobId, runnerIds])}`, { mode: 0o600 });
    });
  }
}

function tolerate(action: () => unknown): void {
  try {
    action();
  } catch {
    // Ignore the error. If the failure is not recorded, a retry may simply go to any runner.
  }
}
