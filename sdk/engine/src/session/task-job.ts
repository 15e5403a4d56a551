/** What the engine knows of a job of an offered task. Its sender keeps it from one attempt to the next. */
import { randomUUID } from 'node:crypto';
import { newRecord, nextPlace, type PlaceRecord } from '../core/next-place.js';

/** The key of a {@link TaskJob} in the options of `Engine.media`. */
export const TASK_JOB: unique symbol = Symbol.for('reelhost.engine.taskJob');

export class TaskJob {
  record: PlaceRecord;
  /** All attempts share it, so the gateway sees that a failure has succeeded elsewhere. */
  executionId: string = randomUUID();
  /** How many jobs it has ordered at the gateway. */
  orders = 0;
  /** Resolves when this job may run alone. The sender sets it for each attempt. */
  takeTurn: () => Promise<void> = async () => undefined;

  /**
   * @param blockedEnding ends the detail of a runner's progress while the task cannot start there
   * @param failedOn where the job has failed before this process knew it
   */
  constructor(
    readonly op: string,
    readonly blockedEnding: string,
    failedOn: readonly string[] = [],
  ) {
    this.record = { ...newRecord(true), failedOn };
  }

  /** The runners that the next attempt avoids, the latest last. */
  get failedOn(): readonly string[] {
    return nextPlace(this.record, { type: 'attemptBegan' }, { runnerId: undefined, avoided: [] }).record.failedOn;
  }

  /**
   * The attempt was stopped from outside. Its session may stay open for a while, and an execution has only one.
   * @param timedOutOn the runner on which its time ran out
   */
  stopped(timedOutOn: string | undefined): void {
    this.executionId = randomUUID();
    if (timedOutOn === undefined) return;
    const at = { runnerId: timedOutOn, avoided: [] };
    this.record = nextPlace(this.record, { type: 'taskFailed', exitCode: 1 }, at).record;
  }
}
