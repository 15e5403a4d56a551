/** Tells the commands of a script's steps, and the broker, when this executor begins to end the script. */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { isExtensionAccepted, markEnding, offerExtension } from '@reelhost/daemon/output/ending-marker';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { SAVE_MS, SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import type { TaskContext } from '@reelhost/sdk';

export interface ScriptEnding {
  /**
   * Call this before a signal that is sent for another reason than the job's abort.
   * @param hasTime whether the script gets its whole time to save, so that it can wait for its steps
   */
  mark(hasTime: boolean): void;
  /** The further time that the script gets before SIGKILL, because it has waited for a step. */
  extensionMs(): number;
  close(): void;
}

/**
 * Sets the job's marker when the job is aborted, or when a shutdown signals this process and so probably the script.
 * Call it before `runChild`, so that the marker precedes the signal of an abort.
 * @param mayExtend false if the program's time to save is not this executor's to extend, as for a container
 */
export function announceEnding(
  host: { readonly stopping?: AbortSignal; readonly forced?: AbortSignal; isShuttingDown(): boolean },
  job: TaskContext,
  mayExtend: boolean,
): ScriptEnding {
  const stateDir = stateDirOf(job.terms);
  const folder = stateDir === undefined ? undefined : outputDirOf(stateDir);
  const offer = (isOffered: boolean): void => {
    if (folder !== undefined) offerExtension(folder, job.jobId, isOffered);
  };
  const set = (isSet: boolean, hasTime: boolean): void => {
    // The offer comes first, because a step's command that finds the marker alone exits.
    offer(hasTime && mayExtend && host.forced?.aborted !== true);
    if (folder !== undefined) markEnding(folder, job.jobId, isSet);
  };
  const onAbort = (): void => set(true, true);
  const onStopping = (): void => {
    if (host.isShuttingDown()) set(true, true);
  };
  const onForced = (): void => offer(false);
  set(false, false);
  job.signal.addEventListener('abort', onAbort);
  host.stopping?.addEventListener('abort', onStopping);
  host.forced?.addEventListener('abort', onForced);
  return {
    mark: (hasTime) => set(true, hasTime),
    extensionMs: () => (folder !== undefined && isExtensionAccepted(folder, job.jobId) ? SCRIPT_SAVE_MS - SAVE_MS : 0),
    close() {
      job.signal.removeEventListener('abort', onAbort);
      host.stopping?.removeEventListener('abort', onStopping);
      host.forced?.removeEventListener('abort', onForced);
    },
  };
}
