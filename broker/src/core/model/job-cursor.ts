/**
 * Makes the cursor of a list of jobs. The jobs of one final state are listed by their ends, so that cursor has the end
 * time too. The journal cannot supply it later, because the job may have been retried or removed by then.
 */
import type { Job } from './job.js';

/** The cursor of the page that follows `job`. */
export function cursorAfter({ seq, completedAt }: Job, isByEnd: boolean): string {
  return isByEnd ? `${seq}.${completedAt}` : String(seq);
}
