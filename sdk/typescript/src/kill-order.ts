/**
 * Passes the `kill` of `cancel_execution` on to the code that runs a job's programs. It needs a path of its own, because
 * the job's abort signal fires only once, and may have fired for an earlier cancel.
 */

/** The key is the job's abort signal, which reaches all code that starts a program for the job. */
const killers = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `kill` if the job's programs must be killed at once. Returns a function that cancels this. */
export function onKillOrder(jobSignal: AbortSignal, kill: () => void): () => void {
  const all = killers.get(jobSignal) ?? new Set();
  killers.set(jobSignal, all.add(kill));
  return () => void all.delete(kill);
}

/** Kills the job's programs. Abort the job afterwards, so that no further program starts. */
export function orderKill(jobSignal: AbortSignal): void {
  const all = [...(killers.get(jobSignal) ?? [])];
  killers.delete(jobSignal);
  for (const kill of all) kill();
}
