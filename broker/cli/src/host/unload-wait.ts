/**
 * Waits for resident executors to exit, as the last stage of `pause --now --wait`. It does not wait for an executor
 * whose job is suspended.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { RunningHost } from '../config/paths.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { awaitEffect, type PauseEffect, type RemoteWork } from './pause-now.js';
import { leavingResidents } from './work-left.js';

const POLL_MS = 500;

/**
 * Waits for resident executors to unload. Call it when no job runs.
 * @returns the latest effect of the pause, or undefined if there was nothing to wait for
 * @throws CommandError if the pause ends first
 */
export async function awaitUnload(
  host: RunningHost,
  remote: RemoteWork,
  exempt: readonly string[],
): Promise<PauseEffect | undefined> {
  let effect: PauseEffect | undefined;
  let line: ProgressLine | undefined;
  try {
    for (;;) {
      const leaving = await leavingResidents(host, exempt);
      if (leaving.length === 0) return effect;
      line ??= new ProgressLine(leaving.join(', '), 'Ctrl-C: do not wait', ': ');
      line.show(undefined, 'unloading');
      await wait(POLL_MS);
      // Wait for jobs again, because an executor that was still loading may have begun a step meanwhile.
      effect = await awaitEffect(host, remote, true);
    }
  } finally {
    line?.clear();
  }
}
