/**
 * Decides who may use a job or a schedule on a shared socket. Work of the host's own tasks (commands, encodes and
 * `[[task]]` tables) is private: it belongs to its submitter, and only that user and the owner may list, read, change
 * or depend on it. All other work is open to every peer, as in Tay. See docs/security.md.
 *
 * {@link refusesAccess} checks each request before its handler runs. A handler that lists work, or finds it by other
 * means than the request's fields, calls {@link mayAccess}.
 */
import type { ErrorCode, Request } from '@reelhost/protocol';
import { hasCommandOrder, LOCAL_RUN_TASK, scheduleOrderId } from '@reelhost/protocol/internal';
import { findJob } from '../lookup.js';
import { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Schedule } from '../model/schedule.js';
import { type Core, refuse } from '../state.js';

type Work = Job | Schedule;

/** The owner, or another user, whose `uid` is undefined if the broker could not look it up. */
type User = Pick<Peer, 'isForeign' | 'uid'>;

/** Whether this is the task of encodes, or of a `[[task]]` table, for which the policy has the executor `task:NAME`. */
export function isHostTask(core: Core, task: string): boolean {
  return task === LOCAL_RUN_TASK || core.policy.executors.has(`task:${task}`);
}

/** Whether work belongs to its submitter. The stored flag keeps it so after its `[[task]]` table has been removed. */
export function isPrivate(core: Core, work: Work): boolean {
  if (isHostTask(core, work.definition.task)) return true;
  if (work instanceof Job) return work.isPrivate || hasCommandOrder(work.id);
  return work.definition.isPrivate === true || scheduleOrderId(work.definition.args) !== undefined;
}

function userOf(work: Work): User {
  if (work instanceof Job) return { isForeign: work.foreign === 'submitted', uid: work.uid };
  return { isForeign: work.definition.isForeign === true, uid: work.definition.uid };
}

/** Whether a user may use the work. If an unknown user has submitted it, all may, or that user would be locked out. */
export function mayAccess(core: Core, user: User, work: Work): boolean {
  if (!user.isForeign || !isPrivate(core, work)) return true;
  const { isForeign, uid } = userOf(work);
  return isForeign && (uid === undefined || uid === user.uid);
}

/** Whether the id names a job that the peer may not use. */
export function isHidden(core: Core, peer: Peer, jobId: string | undefined): boolean {
  const job = peer.isForeign && jobId !== undefined ? findJob(core, jobId) : null;
  return job instanceof Job && !mayAccess(core, peer, job);
}

/** Replaces the ids of hidden jobs in a text that says which jobs occupy the host's slots and resources. */
export function withoutHiddenIds(core: Core, peer: Peer, text: string): string {
  return peer.isForeign
    ? text.replace(/\b[0-9a-f]{32}\b/g, (id) => (isHidden(core, peer, id) ? '(hidden)' : id))
    : text;
}

/** Refuses a request that names work which the peer may not use. Returns whether it did. */
export function refusesAccess(core: Core, peer: Peer, request: Request): boolean {
  const fault = peer.isForeign ? accessFault(core, peer, request) : ownerFault(core, request);
  if (fault !== undefined) refuse(core, peer, request, ...fault);
  return fault !== undefined;
}

/**
 * The owner may remove a member's private schedule, but must not replace it by choosing the same name. A declaration
 * for an open task still replaces it, as in Tay, because a Tay worker does not start while one of its own is refused.
 */
function ownerFault(core: Core, request: Request): readonly [ErrorCode, string] | undefined {
  if (request.type !== 'schedule') return undefined;
  if (!isHostTask(core, request.task) && scheduleOrderId(request.args.text) === undefined) return undefined;
  const known = core.schedules.get(request.declaration_id ?? '');
  const uid = known?.definition.uid;
  if (known?.cancelledAt !== null || uid === undefined || !isPrivate(core, known)) return undefined;
  return ['invalid_schedule', `a schedule of user ${uid} has this name; choose another name, or remove it first`];
}

function accessFault(core: Core, peer: Peer, request: Request): readonly [ErrorCode, string] | undefined {
  const hidden = (id: string | undefined): boolean => isHidden(core, peer, id);
  const hiddenSchedule = (id = ''): Schedule | undefined => {
    const schedule = core.schedules.get(id);
    return schedule === undefined || mayAccess(core, peer, schedule) ? undefined : schedule;
  };
  const isOfOneJob = request.type === 'inspect' && (request.what === 'job' || request.what === 'steps');
  const jobId = isOfOneJob ? request.id : 'job_id' in request ? request.job_id : undefined;
  if (hidden(jobId)) return ['not_found', `job ${jobId} belongs to another user`];
  if ('schedule_id' in request && hiddenSchedule(request.schedule_id) !== undefined)
    return ['schedule_not_found', 'this schedule belongs to another user'];
  if (request.type === 'schedule' && hiddenSchedule(request.declaration_id)?.cancelledAt === null)
    return ['invalid_schedule', "another user's schedule has this name; choose another"];
  if (request.type === 'close_session' && hidden(core.sessions.get(request.session_id)?.running?.id))
    return ['session_conflict', `session ${request.session_id} has a job of another user`];
  const dependency = request.type === 'enqueue' ? request.options.after?.find(hidden) : undefined;
  return dependency === undefined
    ? undefined
    : ['invalid_enqueue', `after names job ${dependency}, which belongs to another user`];
}
