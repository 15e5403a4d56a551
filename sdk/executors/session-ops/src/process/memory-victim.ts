/**
 * Chooses the program to kill when all programs together need too much memory. That is usually the largest program,
 * with two exceptions. If a job has already been restarted for lack of memory, a later program that can wait is killed
 * instead, or a long encode would start over whenever a small one begins. And if the largest program cannot wait, a job
 * that was restarted after it began is killed instead, because a restart must not make a running program fail.
 */

/** What `chooseVictim` needs to know about a program's job. It is read each time that a program must be killed. */
export interface RestartStatus {
  /** When the job started over after waiting for memory, by `performance.now()`. */
  readonly restartedAt: number | undefined;
  /** Whether the job starts over after a kill, and its time limit allows a long wait. */
  readonly canWait: boolean;
}

export interface Candidate {
  readonly bytes: number;
  /** When the program started, by `performance.now()`. */
  readonly startedAt: number;
  readonly restart?: RestartStatus | undefined;
  /**
   * Whether a job that was killed for lack of memory waits for this program to end. No job waits for a program that may
   * be an endless recording.
   */
  readonly isCompetitor?: boolean;
}

export function chooseVictim<T extends Candidate>(programs: readonly T[]): T | undefined {
  // Consider the latest restart first. Otherwise a large restarted job would be killed for each new job, just because a
  // small job was restarted before it.
  const restarts = programs.flatMap(({ restart }) => restart?.restartedAt ?? []).sort((a, b) => b - a);
  const later = restarts.map((time) => largestOf(begunAfter(programs, time))).find((found) => found !== undefined);
  if (later?.restart?.canWait === true) return later;
  const largest = largestOf(programs);
  if (largest?.isCompetitor !== true || largest.restart?.canWait === true) return largest;
  const restarted = programs.filter(({ restart }) => restart?.restartedAt !== undefined);
  return largestOf(begunAfter(restarted, largest.restart?.restartedAt ?? largest.startedAt)) ?? largest;
}

/**
 * Lists the programs that began after `time`. For a restarted job, the time of the restart counts as the start of all
 * its programs. A program without memory has already exited, and is omitted.
 */
function begunAfter<T extends Candidate>(programs: readonly T[], time: number): T[] {
  return programs.filter(({ bytes, startedAt, restart }) => bytes > 0 && (restart?.restartedAt ?? startedAt) > time);
}

export function largestOf<T extends Candidate>(programs: readonly T[]): T | undefined {
  return programs.toSorted((a, b) => b.bytes - a.bytes)[0];
}
