/** Finds the executors that may take a job, whether or not they have free capacity. */

import { opOf } from '../jobs/job-contents.js';
import { mayServe } from '../jobs/ownership.js';
import { pinKey } from '../model/identity.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Route } from '../model/ready-lanes.js';
import type { Core } from '../state.js';
import { keeperOf } from './kept-ops.js';

/** The executors that could take a job once they have free capacity. */
export function serversOf(core: Core, job: Job): Peer[] {
  const op = hasOwners(core, job.definition.task) ? opOf(core, job) : null;
  return [...candidates(core, job, { pin: null, large: false, op })].filter((peer) => mayServe(core, peer, job));
}

/** Whether the op of a job decides which executors of this task may take it. */
export function hasOwners(core: Core, task: string): boolean {
  return (core.servers.get(task)?.owners.size ?? 0) > 0 || keeperOf(core, task) !== undefined;
}

/**
 * The executors to consider for a job. If executors name the job's op in their `ops`, only they qualify, even if they
 * are busy or restarting. Every other job goes to the executors that declare no `ops`.
 */
export function candidates(core: Core, job: Job, { pin, op }: Route): Iterable<Peer> {
  const { task } = job.definition;
  const servers = core.servers.get(task);
  if (servers === undefined) return [];
  const { owners, others } = servers;
  if (op !== null) {
    // Ignore which process the session is pinned to. An executor that declares `ops` keeps a session's state only in
    // the session's directory, so it can serve any session.
    const listing = [...owners].filter(
      (peer) => peer.tasks.get(task)?.ops?.includes(op) === true && mayServe(core, peer, job),
    );
    if (listing.length > 0 || keeperOf(core, task, op) !== undefined) return listing;
  }
  return pin === null ? others : [...others].filter((peer) => pin === pinKey(peer.runtimeId, peer.identity));
}
