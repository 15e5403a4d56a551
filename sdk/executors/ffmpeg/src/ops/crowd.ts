/**
 * The programs of one executor that compete for its memory, and the line of the jobs that were killed among them. A
 * program still counts for a moment after its end, because its job or the queue usually starts the next one at once, and
 * because one shortage may kill several programs in a row.
 */
import { TaskError } from '@reelhost/sdk';
import { wasKilledForRoom } from '@reelhost/session-ops/internal';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { type ProgramEnd, type ProgramRequest, runProgram } from '@reelhost/session-ops/process/program';

const COUNTS_AFTER_END_MS = 1_000;

/** The `memory_limit` of a program that was killed within its own bound while others ran. */
export class CrowdedOut extends TaskError {
  constructor({ code, message, details = {} }: TaskError) {
    super(code, message, { details });
  }
}

/** A job's place in the line. It keeps the place while it runs again, so that such jobs take turns. */
export interface Place {
  /** Whether the job is the first in the line, and no program runs. */
  isDue(): boolean;
  leave(): void;
}

/** Runs a program that counts in this crowd, if there is one. @throws CrowdedOut, and the errors of `runProgram` */
export function runInCrowd(crowd: Crowd | undefined, run: OpRun, request: ProgramRequest): Promise<ProgramEnd> {
  let end: ReturnType<Crowd['enter']> | undefined;
  let hadOthers = false;
  return runProgram(run, {
    ...request,
    onStarted(tree) {
      request.onStarted?.(tree);
      end = crowd?.enter();
    },
    onEnded({ durationMs }) {
      hadOthers = end?.(durationMs) === true;
    },
  }).catch((error: unknown) => {
    throw hadOthers && wasKilledForRoom(error) ? new CrowdedOut(error) : error;
  });
}

export class Crowd {
  readonly #line = new Set<Place>();
  #running = 0;
  #lastEnd = Number.NEGATIVE_INFINITY;

  /** @param now a monotonic clock, in ms */
  constructor(private readonly now: () => number) {}

  /**
   * Counts a program that has started.
   * @returns a function to call when its processes are gone, which may be seconds after its exit. It takes how long the
   * program ran, and tells whether others ran beside it at its exit
   */
  enter(): (durationMs: number) => boolean {
    const startedAt = this.now();
    this.#running += 1;
    return (durationMs) => {
      this.#running -= 1;
      const lastMoment = startedAt + Math.max(0, durationMs - COUNTS_AFTER_END_MS);
      const hadOthers = this.#running > 0 || this.#lastEnd > lastMoment;
      this.#lastEnd = this.now();
      return hadOthers;
    };
  }

  lineUp(): Place {
    const place: Place = {
      isDue: () => [...this.#line][0] === place && this.#isEmpty(),
      leave: () => void this.#line.delete(place),
    };
    this.#line.add(place);
    return place;
  }

  #isEmpty(): boolean {
    return this.#running === 0 && this.now() - this.#lastEnd >= COUNTS_AFTER_END_MS;
  }
}
