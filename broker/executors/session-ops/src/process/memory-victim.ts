/**
 * Chooses the program to kill when all programs together need too much memory. That is usually the largest program, and
 * its job may then wait for memory and start over. There are two exceptions:
 *
 * - If a job has already started over, a program that began after that restart is killed, provided that its own job can
 *   wait. Otherwise a long encode would start over whenever a small one begins.
 * - If the largest program's job cannot wait, a job that started over after that program began is killed, because a
 *   restart must not make a running program fail.
 */

/** What `chooseVictim` needs to know about a program's job. It is read each time that a program must be killed. */
export interface RestartStatus {
  /** When the job started over after waiting for memory, by `performance.now()`. */
  readonly restartedAt: number | undefined;
  /** Whether the job would start over if its program were killed, and has a timeout long enough to wait for memory. */
  readonly canWait: boolean;
}

export interface Candidate {
  readonly bytes: number;
  /** When the program started, by `performance.now()`. */
  readonly startedAt: number;
  readonly restart?: RestartStatus | undefined;
  /**
   * Whether jobs that were killed for lack of memory wait for this program to end before they start over. False for a
   * program that may never end, such as a recording.
   */
  readonly isCompetitor?: boolean;
}

export function chooseVictim<T extends Candidate>(programs: readonly T[]): T | undefined {
  // Find the largest program that began after a restart, and try the latest restart first. Otherwise the earlier
  // restart of a small job would get a large restarted job killed again for each new job.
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
