/**
 * Frees slots for waiting jobs by cancelling jobs with `evictWhenSilent` whose keepalives have stopped. It cancels at
 * most one assigned job for each waiting job, and only on a runner that could take the waiting job.
 */
import type { Context } from '../context.js';
import { whyWaiting } from '../core/waiting.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Moved } from '../store/rows.js';

const SILENT_AFTER_MS = 45_000;
/** A queued job counts as waiting only after this time, because it may be about to get a free slot. */
const WAITING_AFTER_MS = 3_000;

/**
 * Cancels the jobs with `evictWhenSilent` whose keepalives have stopped, if they block waiting jobs. Only the time
 * after `reachableSince` counts as silence, because before then the gateway may have been unable to record keepalives.
 * @returns the cancelled jobs that were queued, which end at once
 */
export async function evictSilent(
  { store, limits, fleet }: Context & { readonly fleet: FleetWatch },
  now: number,
  reachableSince: number,
): Promise<Moved[]> {
  const since = now - SILENT_AFTER_MS;
  const holders = since < reachableSince ? [] : await store.jobs.silentHolders(since);
  if (holders.length === 0) return [];
  const runners = new Map((await fleet.candidates()).map((runner) => [runner.identity.key, runner]));
  const evicted = new Set<string>();
  const queues: { lane: string; blockers: string[] }[] = [];
  for (const group of await store.jobs.queuedGroups(since, now - WAITING_AFTER_MS)) {
    const lane = await store.queue.lane(group.lane);
    const blockers = holders.flatMap(({ id, runnerKey }) => {
      const runner = runners.get(runnerKey ?? '');
      return lane && runner && whyWaiting(lane, group.maxOutputBytes, [runner]).reason === 'busy' ? id : [];
    });
    queues.push({ lane: group.lane, blockers });
    for (const id of blockers.filter((blocker) => !evicted.has(blocker)).slice(0, group.wanted)) evicted.add(id);
  }
  if (evicted.size === 0) return [];
  // Cancel the silent queued jobs too, or they would take the freed slots. They have no results to lose.
  const lanes = queues.filter(({ blockers }) => blockers.some((id) => evicted.has(id))).map(({ lane }) => lane);
  return await store.jobs.evict([...evicted], lanes, { since, now, deadline: now + limits.cancelGraceMs });
}
