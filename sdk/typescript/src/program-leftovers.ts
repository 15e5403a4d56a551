/** Gives the processes that a program leaves behind time to finish, such as the `xz` of `> >(xz > out.xz)`. Linux only. */
import { setTimeout as wait } from 'node:timers/promises';
import { hasMarker, isProcOurs, listPids, nameOf, statusOf } from './proc-files.js';

export const LEFTOVER_GRACE_MS = 5_000;
const LOOK_EVERY_MS = 50;
const MAX_NAMES_SHOWN = 10;

/** Resolves when none is left, the grace is over or `signal` fires: with the names of those that still run. */
export async function awaitLeftovers(marker: string, group: number, signal: AbortSignal): Promise<string[]> {
  const until = performance.now() + LEFTOVER_GRACE_MS;
  for (let wasEmpty = false; ; await wait(wasEmpty ? 1 : LOOK_EVERY_MS)) {
    const names = namesOf(marker, group);
    // One look is not enough: a process has no environment for a moment while it starts a program.
    if (signal.aborted || (names.length === 0 ? wasEmpty : performance.now() > until)) return names;
    wasEmpty = names.length === 0;
  }
}

/** Those with the marker, and the members of the group: on a busy host one may be without an environment for long. */
function namesOf(marker: string, group: number): string[] {
  const hasOurPids = isProcOurs();
  const isMember = (pid: string): boolean => {
    const status = statusOf(pid);
    return hasOurPids && status.isAlive && status.group === group;
  };
  const left = listPids().filter((pid) => isMember(pid) || hasMarker(pid, marker));
  return [...new Set(left.map(nameOf))].slice(0, MAX_NAMES_SHOWN);
}
