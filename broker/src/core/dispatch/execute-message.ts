/** Builds the `execute` message of an execution. docs/reference/executor-protocol.md, execute. */

import { MAX_JOB_TIMEOUT_MS, quote } from '@reelhost/protocol';
import { afterField } from '../jobs/dependency-results.js';
import { jobMembers, needsFields } from '../jobs/job-view.js';
import { countSent } from '../jobs/pacing.js';
import type { Execution } from '../model/execution.js';
import { reservationOf, type Secrets } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { timeoutOf } from '../model/run-limit.js';
import { distinctUnits } from '../model/shares.js';
import { cardsOrigin } from '../sharing/card-holders.js';
import type { Core } from '../state.js';
import { stepRulesOf } from '../steps/step-rules.js';
import { mayPin } from './pinned-sources.js';

/**
 * The largest `timeout_ms` that is sent to an executor with the protocol extension `reelhost.1`. It fits a 32-bit
 * timer, so that an executor can pass it to its language's timer unchanged.
 */
const MAX_SENT_TIMEOUT_MS = 24 * 86_400_000;

/**
 * Emits `execute` as the JSON text before and after the job's arguments. The broker's I/O layer inserts the arguments,
 * because they may be on disk.
 */
export function sendExecute(
  core: Core,
  execution: Execution,
  peer: Peer,
  needs: Needs | null,
  secrets: Secrets | null,
): void {
  const { executionId: id, job, session, extension } = execution;
  const { units, limit } = execution.terms;
  const { task, queue, sessionId, cwd, umask } = job.definition;
  const timeoutMs = timeoutOf(execution);
  const ids = `"request_id":"${id}","reservation_id":"${reservationOf(id)}","execution_id":"${id}","job_id":"${job.id}"`;
  const head = `{"version":1,"type":"execute",${ids},"task":${quote(task)},"args":`;
  const sentTimeoutMs = Math.min(
    timeoutMs,
    extension ? MAX_SENT_TIMEOUT_MS : Math.max(MAX_JOB_TIMEOUT_MS, core.settings.maxTimeoutMs),
  );
  let tail = `,"timeout_ms":${sentTimeoutMs}`;
  if (extension) {
    if (limit !== undefined) tail += ',"timeout_enforced":true';
    if (sentTimeoutMs < timeoutMs) tail += `,"full_timeout_ms":${timeoutMs}`;
    tail += `,"attempt":${job.attempt},"queue":${quote(queue)}${needsFields(needs)}${afterField(core, job, peer)}`;
    if (units !== undefined) tail += jobMembers({ units: distinctUnits(units) });
    const cards = cardsOrigin(core, units);
    if (cards !== undefined) tail += `,"cards":"${cards}"`;
    const stepRules = stepRulesOf(core, job, peer);
    if (stepRules !== undefined) tail += `,"step_rules":${JSON.stringify(stepRules)}`;
    if (job.priority !== 0) tail += `,"priority":${job.priority}`;
    if (cwd !== null) tail += `,"cwd":${quote(cwd)}`;
    // Another user may only tighten the umask. A looser one would let that user write code into the owner's files.
    if (umask !== undefined) tail += `,"umask":${job.foreign === 'submitted' ? umask | core.world.umask : umask}`;
    if (job.foreign === 'submitted') tail += ',"foreign":true';
    if (sessionId !== null) tail += `,"session_id":${quote(sessionId)}`;
    if (session !== null && mayPin(session, peer)) tail += ',"may_pin":true';
  }
  core.effects.push({ kind: 'execute', to: peer.id, head, job, secrets, tail: `${tail}}` });
  countSent(core, peer, head.length + job.argsBytes + Math.max(0, secrets?.growth ?? 0) + tail.length);
}
