/** Exempts the ops that only move or read a session's files from waiting for their executor's resources. */
import { opOf } from '../jobs/job-contents.js';
import type { Job } from '../model/job.js';
import { type Needs, needsOf } from '../model/needs.js';
import { attributesOf, type Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/**
 * Returns the needs that a job has because of the policy's rules for its executor. Those rules add no resources to a
 * session's op that only handles files. The executor lists such ops in its task attribute `fileOps`.
 */
export function executorNeeds(core: Core, job: Job, peer: Peer | null): Needs | null {
  const needs = peer?.rules.needs ?? null;
  const { task, sessionId } = job.definition;
  if (needs === null || sessionId === null) return needs;
  const { fileOps } = attributesOf(peer, task);
  return Array.isArray(fileOps) && fileOps.includes(opOf(core, job)) ? needsOf({ exclusive: needs.exclusive }) : needs;
}
