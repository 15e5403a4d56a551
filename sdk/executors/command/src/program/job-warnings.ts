import { outputDirOf, stateDirOf, writeJobWarnings } from '@reelhost/daemon/internal';
import { redactLine, type TaskContext } from '@reelhost/sdk';

/** Leaves the warnings of a job that succeeds where `wait` and `watch` find them. They must be in its output already. */
export function keepWarnings({ jobId, terms }: TaskContext, warnings: readonly string[]): void {
  const stateDir = stateDirOf(terms);
  if (stateDir !== undefined)
    writeJobWarnings(
      outputDirOf(stateDir),
      jobId,
      warnings.map((each) => redactLine(each)),
    );
}
