/**
 * Chooses the program to kill when all programs together need too much memory. That is usually the largest. However, a
 * long encode would then start over whenever a small one begins, so a job that has started over takes precedence over
 * later ones that can wait.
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
}

export function chooseVictim<T extends Candidate>(programs: readonly T[]): T | undefined {
  // The latest restart comes first. Otherwise a small job's earlier restart would expose a large job to every new one.
  const restarts = programs.flatMap(({ restart }) => restart?.restartedAt ?? []).sort((a, b) => b - a);
  const later = restarts.map((time) => largestOf(begunAfter(programs, time))).find((found) => found !== undefined);
  return later?.restart?.canWait === true ? later : largestOf(programs);
}

/** All programs of a restarted job count from its restart. A program without memory has already exited. */
function begunAfter<T extends Candidate>(programs: readonly T[], time: number): T[] {
  return programs.filter(({ bytes, startedAt, restart }) => bytes > 0 && (restart?.restartedAt ?? startedAt) > time);
}

export function largestOf<T extends Candidate>(programs: readonly T[]): T | undefined {
  return programs.toSorted((a, b) => b.bytes - a.bytes)[0];
}
