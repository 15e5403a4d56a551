/**
 * Records that a name is a task, when one of its jobs has started. The record outlasts the jobs, so that neither
 * `remove` nor retention changes whether `reelhost submit -- NAME` treats NAME as a task. Jobs of other users of a
 * shared socket are not recorded.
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
