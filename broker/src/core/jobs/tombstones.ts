/** Replaces a job's record with a tombstone. The id stays, so that a repeated `enqueue` never runs the job again. */

import type { Job } from '../model/job.js';
import type { Core } from '../state.js';
import { flushOutcome } from './pacing.js';
import { recordTaskName } from './task-names.js';

/** Keeps only the id of a finished job. */
export function tombstoneJob(core: Core, job: Job): void {
  // Record the name of the job's task before the job is dropped. Releases before 0.5.0 did not record task names, so a
  // job that they ran may be the broker's only evidence that the task exists.
  recordTaskName(core, job);
  flushOutcome(core, job.id);
  core.recent.delete(job.id);
  core.records.tombstones.push(job.id);
  core.effects.push({ kind: 'removeJobFiles', jobId: job.id, task: job.definition.task });
}
