/**
 * Chooses the program to kill when all programs together need too much memory. That is usually the largest. However, a
 * long encode would then start over whenever a small one begins, so a job that has started over takes precedence over
 * later ones that can wait. It yields in turn to a program that already ran at its restart and cannot wait, because the
 * restart must not make that program fail.
 */

/** What the choice needs to know about a program's job. It is read at the moment of the choice. */
export interface RestartStatus {
  /** When the job started over after waiting for memory, by `performance.now()`. */
  readonly restartedAt: number | undefined;
  /** Whether the job starts over after a kill, and its time limit allows a long wait. */
  readonly canWait: boolean;
}

export interface Candidate {
  readonly bytes: number;
  /** By `performance.now()`. */
  readonly startedAt: number;
  readonly restart?: RestartStatus | undefined;
  /**
   * Whether killed jobs wait for this program's memory. They never wait for a program that may be an endless recording.
   */
  readonly isCompetitor?: boolean;
}

export function chooseVictim<T extends Candidate>(programs: readonly T[]): T | undefined {
  // The latest restart comes first. Otherwise a small job's earlier restart would expose a large job to every new one.
  const restarts = programs.flatMap(({ restart }) => restart?.restartedAt ?? []).sort((a, b) => b - a);
  const later = restarts.map((time) => largestOf(begunAfter(programs, time))).find((found) => found !== undefined);
  if (later?.restart?.canWait === true) return later;
  const largest = largestOf(programs);
  if (largest?.isCompetitor !== true || largest.restart?.canWait === true) return largest;
  const restarted = programs.filter(({ restart }) => restart?.restartedAt !== undefined);
  return largestOf(begunAfter(restarted, largest.restart?.restartedAt ?? largest.startedAt)) ?? largest;
}

/**
 * Lists the programs that began after `time`. All programs of a restarted job count from its restart. A program without
 * memory has already exited, and is omitted.
 */
function begunAfter<T extends Candidate>(programs: readonly T[], time: number): T[] {
  return programs.filter(({ bytes, startedAt, restart }) => bytes > 0 && (restart?.restartedAt ?? startedAt) > time);
}

export function largestOf<T extends Candidate>(programs: readonly T[]): T | undefined {
  return programs.toSorted((a, b) => b.bytes - a.bytes)[0];
}
