/** Ends the descendants of a program that have left its process group, as `setsid` does. Linux only. */
import { setTimeout as wait } from 'node:timers/promises';
import { hasMarker, isProcOurs, listPids, statusOf } from './proc-files.js';

export const SWEEP_LOOKS = 200;
export const SWEEP_PAUSE_MS = 20;

/**
 * Kills every process with this marker, and waits some seconds at most until they are gone. Never rejects. The guard does
 * the same when this process is dead.
 */
export async function sweepProgram(marker: string): Promise<void> {
  let dying: string[] = [];
  for (let look = 0; look < SWEEP_LOOKS && isProcOurs(); look += 1) {
    const found = listPids().filter((pid) => hasMarker(pid, marker));
    for (const pid of found) {
      try {
        process.kill(Number(pid), 'SIGKILL');
      } catch {
        // It has ended.
      }
    }
    // A dying process has no environment any more, but may still hold a GPU.
    dying = [...new Set([...dying, ...found])].filter((pid) => statusOf(pid).isAlive);
    if (found.length === 0 && dying.length === 0) return;
    await wait(SWEEP_PAUSE_MS);
  }
}
