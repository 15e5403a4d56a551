/** Tells the commands of a script's steps, and the broker, when this executor begins to end the script. */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { markEnding } from '@reelhost/daemon/output/ending-marker';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import type { TaskContext } from '@reelhost/sdk';

export interface ScriptEnding {
  /** Call this before a signal that is sent for another reason than the job's abort. */
  mark(): void;
  close(): void;
}

/**
 * Sets the job's marker when the job is aborted, or when a shutdown signals this process and so probably the script.
 * Call it before `runChild`, so that the marker precedes the signal of an abort.
 */
export function announceEnding(
  host: { readonly stopping?: AbortSignal; isShuttingDown(): boolean },
  job: TaskContext,
): ScriptEnding {
  const stateDir = stateDirOf(job.terms);
  const set = (isSet: boolean): void => {
    if (stateDir !== undefined) markEnding(outputDirOf(stateDir), job.jobId, isSet);
  };
  const mark = (): void => set(true);
  const onStopping = (): void => {
    if (host.isShuttingDown()) mark();
  };
  set(false);
  job.signal.addEventListener('abort', mark);
  host.stopping?.addEventListener('abort', onStopping);
  return {
    mark,
    close() {
      job.signal.removeEventListener('abort', mark);
      host.stopping?.removeEventListener('abort', onStopping);
    },
  };
}
