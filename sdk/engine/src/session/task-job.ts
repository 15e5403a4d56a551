/** Holds what the engine client knows about a job of an offered task. The sender keeps it between attempts. */
import { randomUUID } from 'node:crypto';
import { newRecord, nextPlace, type PlaceRecord } from '../core/next-place.js';

/** The key of a {@link TaskJob} in the options of `Engine.media`. */
export const TASK_JOB: unique symbol = Symbol.for('reelhost.engine.taskJob');

export class TaskJob {
  record: PlaceRecord;
  /** All attempts share this id, so that the gateway sees when failed work has succeeded on another runner. */
  executionId: string = randomUUID();
  /** How many gateway jobs have been ordered for this task's job. */
  orders = 0;
  /**
   * Called before a try in which one more crash would end the job. It resolves when no other job of the sender is in
   * such a try. The sender sets it for each attempt.
   */
  takeTurn: () => Promise<void> = async () => undefined;

  /**
   * @param blockedEnding the suffix of `detail` in a runner's progress that shows that the task cannot start there
   * @param failedOn the runners on which the job failed before this process took it over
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
   * Notes that the attempt was stopped, for example by a cancel or a timeout. The next attempt gets a new execution id,
   * because this attempt's session may stay open for a while, and an execution can have only one open session.
   * @param timedOutOn the runner on which the attempt timed out, if it did; the next attempt prefers other runners
   */
  stopped(timedOutOn: string | undefined): void {
    this.executionId = randomUUID();
    if (timedOutOn === undefined) return;
    const at = { runnerId: timedOutOn, avoided: [] };
    this.record = nextPlace(this.record, { type: 'taskFailed', exitCode: 1 }, at).record;
  }
}
