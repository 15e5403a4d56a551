/**
 * Warns about jobs that wait because no executor serves their task, as when the task key is wrong or the executor was
 * never started. The client checks each task once, if its first job has not ended after `CHECK_AFTER_MS`.
 */
import type { EventListener } from './executor.js';

const CHECK_AFTER_MS = 2_000;
/** The maximum number of tasks to check. It bounds the memory of the set of task keys that the client has seen. */
const MAX_TASKS = 1_000;

/** Checks whether the tasks that one client uses have an executor. */
export class UnservedTasks {
  readonly #seen = new Set<string>();
  readonly #event: EventListener;
  /** Asks the broker for the connected executors, which are the `runtimes` of an `inspect` request. */
  readonly #runtimes: () => Promise<unknown>;

  constructor(event: EventListener, runtimes: () => Promise<unknown>) {
    this.#event = event;
    this.#runtimes = runtimes;
  }

  /** Schedules the check of a task, if this is the client's first job of that task. */
  enqueued(task: string, isSettled: () => boolean): void {
    if (this.#seen.has(task) || this.#seen.size >= MAX_TASKS) return;
    this.#seen.add(task);
    setTimeout(() => {
      if (!isSettled()) void this.#check(task);
    }, CHECK_AFTER_MS).unref();
  }

  async #check(task: string): Promise<void> {
    try {
      const runtimes = (await this.#runtimes()) as readonly { readonly tasks: object }[];
      if (!runtimes.some(({ tasks }) => Object.hasOwn(tasks, task))) this.#event('task.unserved', { task });
    } catch {
      // The check only produces a warning, so its failure does not affect the job.
    }
  }
}
