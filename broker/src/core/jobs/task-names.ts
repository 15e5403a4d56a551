/**
 * Remembers the names of the tasks that have started a job. `reelhost submit -- NAME` uses them to decide whether NAME
 * is a task. A name is kept even after `remove` or retention has deleted the task's jobs, so that this decision does
 * not change. Jobs that another user of a shared socket has influenced are ignored.
 */
import type { Job } from '../model/job.js';
import type { Core } from '../state.js';

/** The maximum number of recorded task names. Further names are known only as long as their jobs are kept. */
const MAX_TASK_NAMES = 10_000;

export function recordTaskName(core: Core, { startedAt, foreign, definition: { task } }: Job): void {
  if (startedAt === null || foreign !== null) return;
  if (core.taskNames.has(task) || core.taskNames.size >= MAX_TASK_NAMES) return;
  core.taskNames.add(task);
  core.records.taskNames.push(task);
}
