/**
 * Notices jobs that wait because no executor serves their task: a wrong key, or an executor that nobody has started. The
 * client asks the broker once for each task, when the first job of the task still waits after a while.
 */
import type { EventListener } from './executor.js';

const CHECK_AFTER_MS = 2_000;
/** The maximum number of tasks to check, which bounds the memory of the checked keys. */
const MAX_TASKS = 1_000;

/** Checks whether the tasks that one client uses have an executor. */
export class UnservedTasks {
  readonly #seen = new Set<string>();
  readonly #event: EventListener;
  /** Returns the executors, as `inspect` `runtimes` does. */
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
