import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { writeJobWarnings } from '@reelhost/daemon/output/warnings';
import { redactLine, type TaskContext } from '@reelhost/sdk';

/**
 * Stores a successful job's warnings, so that `reelhost wait` and `reelhost watch` can show them. The caller must
 * already have written them to the job's output.
 */
export function keepWarnings({ jobId, terms }: TaskContext, warnings: readonly string[]): void {
  const stateDir = stateDirOf(terms);
  if (stateDir !== undefined)
    writeJobWarnings(
      outputDirOf(stateDir),
      jobId,
      warnings.map((each) => redactLine(each)),
    );
}
