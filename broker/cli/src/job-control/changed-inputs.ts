/** Refuses the retry of a script that would replay an encode of an input which has changed since the job ended. */
import { findChangedInput } from '@reelhost/daemon/encodes/input-marks';
import type { JobEntry } from '../client/jobs/history.js';
import { afreshAdvice, type SkippedSteps } from '../client/steps/step-replays.js';
import { plain } from '../terminal/terminal.js';

/** Returns the reason for each job that must not be retried, by the job's id. */
export function changedInputRefusals(
  stateDir: string,
  jobs: readonly JobEntry[],
  skipped: ReadonlyMap<string, SkippedSteps>,
): Map<string, string> {
  const refusals = new Map<string, string>();
  for (const { id, state, endedAt } of jobs) {
    if (endedAt === null || state === 'done') continue;
    for (const encode of skipped.get(id)?.encodes ?? []) {
      const path = findChangedInput(stateDir, encode.id, Date.parse(endedAt));
      if (path === undefined) continue;
      refusals.set(id, plain(`${path} has changed since step "${encode.name}" encoded it; ${afreshAdvice(id)}`));
      break;
    }
  }
  return refusals;
}
