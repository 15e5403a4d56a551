/**
 * Declares, fires and cancels schedules. A firing and the schedule's next time are stored in one transaction. The id of
 * the job comes from the schedule and the due time. So a restart neither loses nor repeats a stored firing.
 *
 * Cron follows the wall clock. `every` fires once its interval has passed on either the wall clock or the monotonic
 * clock, so time in which the machine sleeps counts too. The recorded next time never moves back, because a wall clock
 * that is behind may be corrected, and the schedule would then fire early.
 */

import { type Schedule as Declared, occurrenceJobId } from '@reelhost/protocol';
import { scheduleOrderId, scheduleSubmitterOf } from '@reelhost/protocol/internal';
import { isHostTask, isPrivate, mayAccess } from '../jobs/access.js';
import { findJob } from '../lookup.js';
import { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { recentJobIds, Schedule, type ScheduleDefinition, sameSchedule, sameTimes } from '../model/schedule.js';
import { expectedEnd } from '../model/timers.js';
import { refuseNewWork } from '../new-work.js';
import { capacityFault } from '../sharing/card-holders.js';
import { after, type Core, log, type RequestOf, refuse, refuseFull, reply } from '../state.js';
import { cronAtOrAfter, cronAtOrBefore, parseCron } from './cron.js';
import { enqueueScheduledJob, scheduledJobId } from './schedule-jobs.js';
import { activeJobIds, scheduleText } from './views.js';
import { zonedAtOrAfter, zonedAtOrBefore } from './zoned-cron.js';

/** How long a due schedule waits before it tries again, if its job cannot be enqueued now. */
const RETRY_MS = 1000;
const MINUTE_MS = 60_000;
/**
 * An `every` schedule switches to temporary firing times (`interimAt`) if the wall clock is set back by more than this.
 * A clock that is off by a time zone, as after a dual boot, stays within the margin.
 */
const FAR_BEHIND_MS = 86_400_000;
const OWNER_ONLY = "only the host's owner can schedule a command, with: reelhost schedules add";

export function declareSchedule(core: Core, peer: Peer, request: Declared): void {
  const submitter = scheduleSubmitterOf(peer.software);
  const isOwnTask = isHostTask(core, request.task) || undefined;
  const orderId = scheduleOrderId(request.args.text);
  // A schedule with an order is the owner's, because it needs the claim below.
  const user = peer.isForeign && orderId === undefined ? ({ isForeign: true, uid: peer.uid } as const) : {};
  const definition: ScheduleDefinition = { ...scheduleOf(request), ...user, isPrivate: isOwnTask, submitter };
  if (definition.kind === 'cron' && parseCron(definition.cron) === null) {
    return refuse(core, peer, request, 'invalid_schedule', 'cron must have five fields: minute hour day month weekday');
  }
  const id = request.declaration_id ?? core.entropy.token();
  const known = core.schedules.get(id);
  if (known !== undefined && known.cancelledAt === null && sameSchedule(known.definition, definition)) {
    // The owner takes a schedule over with an equal declaration. Another user does not.
    const { isForeign, uid } = peer.isForeign ? known.definition : definition;
    const { startsAtOnce, isPrivate: wasPrivate } = known.definition;
    const repeated = { ...definition, isForeign, uid, startsAtOnce, isPrivate: isOwnTask ?? wasPrivate };
    if (JSON.stringify(repeated) !== JSON.stringify(known.definition)) core.records.schedules.add(known);
    known.definition = repeated;
    return answer(core, peer, 'scheduled', request.request_id, known);
  }
  const fault = capacityFault(core, request.options.uses ?? {});
  if (fault !== undefined) return refuse(core, peer, request, 'invalid_schedule', fault);
  if (refuseNewWork(core, peer, request, false)) return;
  const { maxSchedules } = core.settings;
  const isNew = known === undefined || known.cancelledAt !== null;
  if (isNew && core.schedules.size - core.endedSchedules.size >= maxSchedules) {
    return refuseFull(core, peer, request, 'schedules', `there are ${maxSchedules} schedules`);
  }
  // Scheduling a command requires a claim file, which proves that the request comes from the host's owner. The order's
  // id is no proof, because it is not kept secret.
  if (orderId !== undefined && !core.world.takeClaim(orderId))
    return refuse(core, peer, request, 'invalid_schedule', OWNER_ONLY);
  if (request.keep_times === true && !isNew && sameTimes(known.definition, definition)) {
    replaceWork(core, known, definition);
    return answer(core, peer, 'scheduled', request.request_id, known);
  }
  if (known !== undefined) retire(core, known);
  core.endedSchedules.delete(id);
  const schedule = new Schedule(id, definition);
  if (known !== undefined && mayAccess(core, peer, known)) {
    schedule.lastJobId = known.lastJobId;
    schedule.earlierJobIds = known.earlierJobIds;
    schedule.revision = known.revision + 1;
  }
  schedule.nextAt = firstFiring(core, request, definition);
  core.schedules.set(id, schedule);
  core.records.schedules.add(schedule);
  planSchedule(core, schedule);
  answer(core, peer, 'scheduled', request.request_id, schedule);
}

/** Changes what a schedule runs. It keeps its firing times and its timer, so a wrong wall clock cannot shift them. */
function replaceWork(core: Core, schedule: Schedule, definition: ScheduleDefinition): void {
  const { args, startsAtOnce } = schedule.definition;
  if (args !== definition.args) closeOrder(core, schedule);
  schedule.definition = { ...definition, startsAtOnce };
  schedule.revision++;
  core.records.schedules.add(schedule);
  // If a firing is waiting for the schedule's earlier job, evaluate it again, because `overlap` may have changed.
  if (!recentJobIds(schedule).some((id) => core.queuedFirings.has(id))) return;
  cancelFiring(core, schedule);
  fireIn(core, schedule, 0);
}

function scheduleOf(request: Declared): ScheduleDefinition {
  const { task, cron = '', every_ms: everyMs = 0, timezone, offset_minutes: offsetMinutes } = request;
  const { overlap, catch_up: catchUp, options, args, zone } = request;
  const kind = request.cron === undefined ? 'every' : 'cron';
  const startsAtOnce = request.start_at === undefined && request.delay_ms === undefined;
  return {
    task,
    args: args.text,
    kind,
    cron,
    everyMs,
    timezone,
    offsetMinutes,
    zone,
    overlap,
    catchUp,
    options,
    startsAtOnce,
  };
}

/**
 * Returns the first firing time. Without a start time or delay, `every` fires at once and cron includes this minute.
 */
function firstFiring(core: Core, request: Declared, definition: ScheduleDefinition): number | null {
  const start = request.start_at ?? core.now.wall + (request.delay_ms ?? 0);
  if (definition.kind === 'every') return start;
  return nextCron(definition, definition.startsAtOnce ? Math.floor(start / MINUTE_MS) * MINUTE_MS : start);
}

function nextCron(definition: ScheduleDefinition, from: number): number | null {
  const cron = parseCron(definition.cron);
  if (cron !== null && definition.zone !== undefined) return zonedAtOrAfter(cron, definition.zone, from);
  return cron === null ? null : cronAtOrAfter(cron, definition.offsetMinutes, from);
}

function answer(core: Core, peer: Peer, type: string, requestId: string, schedule: Schedule): void {
  const fields = `,"schedule_id":${JSON.stringify(schedule.id)},"schedule":${scheduleText(core, schedule)}`;
  reply(core, peer, type, requestId, fields);
}

/** Handles `cancel_schedule`. Jobs that have already started continue. */
export function cancelSchedule(core: Core, peer: Peer, request: RequestOf<'cancel_schedule'>): void {
  const schedule = core.schedules.get(request.schedule_id);
  if (schedule === undefined) return refuse(core, peer, request, 'schedule_not_found', 'there is no such schedule');
  if (schedule.cancelledAt === null) {
    retire(core, schedule);
    schedule.cancelledAt = core.now.wall;
    schedule.revision++;
    core.records.schedules.add(schedule);
    core.endedSchedules.add(schedule.id);
    forgetEnded(core);
  }
  answer(core, peer, 'schedule_cancelled', request.request_id, schedule);
}

/** Forgets the oldest cancelled schedules beyond the limit `ended_schedules`. */
export function forgetEnded(core: Core): void {
  for (const id of core.endedSchedules) {
    if (core.endedSchedules.size <= core.settings.endedSchedules) return;
    core.endedSchedules.delete(id);
    core.schedules.delete(id);
    core.records.forgottenSchedules.push(id);
  }
}

function planSchedule(core: Core, schedule: Schedule): void {
  const { nextAt, cancelledAt, definition } = schedule;
  if (nextAt === null || cancelledAt !== null) return;
  const due = (): void => scheduleDue(core, schedule);
  if (definition.kind === 'every') {
    const longestMs = awaitsChosenStart(schedule) ? Number.POSITIVE_INFINITY : definition.everyMs;
    const end = Math.min(schedule.interimAt ?? nextAt, core.now.wall + longestMs);
    recordInterim(core, schedule, isBehind(schedule, Math.max(end, core.now.wall)) ? end : null);
    schedule.timer = core.timers.afterWait(core.now, schedule.interimAt ?? nextAt, longestMs, due);
  } else {
    schedule.interimAt = interimSlot(core, schedule);
    schedule.timer = core.timers.atUtc(schedule.interimAt ?? nextAt, due);
  }
}

function recordInterim(core: Core, schedule: Schedule, at: number | null): void {
  if (at !== schedule.interimAt) core.records.schedules.add(schedule);
  schedule.interimAt = at;
}

function awaitsChosenStart({ lastAt, definition }: Schedule): boolean {
  return lastAt === null && definition.startsAtOnce !== true;
}

/**
 * Returns a temporary firing time for a cron schedule if the wall clock has been set back far before `nextAt`, and
 * otherwise null. Without it, a clock that was briefly a year ahead would stop the schedule for a year.
 */
function interimSlot(core: Core, schedule: Schedule): number | null {
  if (awaitsChosenStart(schedule) || !isBehind(schedule, core.now.wall)) return null;
  const slot = nextCron(schedule.definition, core.now.wall + 1);
  return slot !== null && isBehind(schedule, slot) ? slot : null;
}

/**
 * Whether `wall` is so far before the schedule's `nextAt` that the clock seems to have been set back. For cron, another
 * firing time must lie between the two. For `every`, the gap must exceed one interval plus {@link FAR_BEHIND_MS}.
 */
function isBehind({ definition, nextAt }: Schedule, wall: number): boolean {
  if (nextAt === null) return false;
  if (definition.kind === 'every') return nextAt - wall > definition.everyMs + FAR_BEHIND_MS;
  return (nextCron(definition, wall + 1) ?? nextAt) < nextAt;
}

function fireIn(core: Core, schedule: Schedule, ms: number): void {
  schedule.timer = after(core, ms, () => scheduleDue(core, schedule));
}

export function restoreSchedule(core: Core, schedule: Schedule): void {
  core.schedules.set(schedule.id, schedule);
  planSchedule(core, schedule);
}

/** Replans the schedules after the wall clock was set back, so that they need not wait for it to catch up. */
export function clockSetBack(core: Core): void {
  for (const schedule of core.schedules.values()) {
    const { definition, nextAt, cancelledAt, timer } = schedule;
    if (nextAt === null || cancelledAt !== null || awaitsChosenStart(schedule)) continue;
    if (definition.kind === 'every') {
      const end = expectedEnd(core.now, schedule.interimAt ?? nextAt, timer);
      if (!isBehind(schedule, end)) continue;
      recordInterim(core, schedule, end);
    } else if (interimSlot(core, schedule) === schedule.interimAt) continue;
    cancelFiring(core, schedule);
    planSchedule(core, schedule);
  }
}

/** Removes the stored order and the planned firing of a schedule that is cancelled or replaced. */
function retire(core: Core, schedule: Schedule): void {
  closeOrder(core, schedule);
  cancelFiring(core, schedule);
}

function closeOrder(core: Core, schedule: Schedule): void {
  const orderId = scheduleOrderId(schedule.definition.args);
  if (orderId !== undefined) core.effects.push({ kind: 'closeOrder', jobId: orderId });
}

/** Cancels a schedule's next firing, whether it waits for its time or for the schedule's earlier job to end. */
function cancelFiring(core: Core, schedule: Schedule): void {
  schedule.timer?.cancel();
  for (const id of recentJobIds(schedule)) core.queuedFirings.delete(id);
}

function scheduleDue(core: Core, schedule: Schedule): void {
  const { id, definition, nextAt, interimAt } = schedule;
  if (nextAt === null) return;
  // The wall clock had been set back and is now corrected, so plan by the stored `nextAt` again.
  if (interimAt !== null && !isBehind(schedule, core.now.wall)) return planSchedule(core, schedule);
  // `dueAt` determines the new job's id, and no job is created if that id exists. After the wall clock was set back,
  // the timer fires at `interimAt`, a time that the schedule may have used before. An `every` schedule must still run
  // once per interval, so it always takes the unused time `nextAt`.
  const dueAt = definition.kind === 'every' ? nextAt : (interimAt ?? nextAt);
  if (!mayFire(core)) return fireIn(core, schedule, RETRY_MS);
  const busy = activeJobIds(core, schedule).at(-1);
  if (busy !== undefined && definition.overlap === 'queue') {
    core.queuedFirings.set(busy, () => fireIn(core, schedule, 0));
    return;
  }
  if (busy !== undefined && definition.overlap === 'skip') {
    // If the earlier job's executor is disconnected, check again later instead of skipping this firing. That job may no
    // longer be running, for example after a power cut.
    if (isExecutorDisconnected(core, busy)) return fireIn(core, schedule, RETRY_MS);
    log(core, 'info', 'schedule.skipped', { scheduleId: id, dueAt });
    return advanceSchedule(core, schedule);
  }
  if (core.draining || core.degraded !== null || core.space.low || core.jobs.size >= core.settings.maxLiveJobs) {
    return fireIn(core, schedule, RETRY_MS);
  }
  fire(core, schedule, definition.catchUp === 'all' ? dueAt : latestSlot(definition, dueAt, core.now.wall));
  advanceSchedule(core, schedule);
}

function isExecutorDisconnected(core: Core, jobId: string): boolean {
  const executionId = core.jobs.get(jobId)?.execution?.executionId;
  return core.executions.get(executionId ?? '')?.connection === null;
}

/**
 * Counts a firing, even a skipped one, against `max_firings`, so that frequent schedules cannot starve requests.
 * Returns false if this second's limit is exceeded.
 */
function mayFire(core: Core): boolean {
  if (core.now.mono >= core.firings.since + 1000) core.firings = { since: core.now.mono, count: 0 };
  return ++core.firings.count <= core.settings.maxFirings;
}

/** Returns the schedule's last firing time between `due` and `wall`, or `due` if there is no later one. */
function latestSlot(definition: ScheduleDefinition, due: number, wall: number): number {
  if (definition.kind === 'every')
    return due + Math.max(0, Math.floor((wall - due) / definition.everyMs)) * definition.everyMs;
  const cron = parseCron(definition.cron);
  if (cron !== null && definition.zone !== undefined) return zonedAtOrBefore(cron, definition.zone, wall, due);
  return cron === null ? due : cronAtOrBefore(cron, definition.offsetMinutes, wall, due);
}

function fire(core: Core, schedule: Schedule, dueAt: number): void {
  const id = scheduledJobId(schedule, occurrenceJobId(schedule.id, dueAt));
  schedule.lastAt = dueAt;
  const known = findJob(core, id);
  if (known === null) enqueueScheduledJob(core, schedule, id);
  // Anybody can compute the id of a firing. Another user who takes it first must not suppress a private schedule's job.
  else if (known instanceof Job && isPrivate(core, schedule) && isOfOtherMember(known, schedule))
    enqueueScheduledJob(core, schedule, scheduledJobId(schedule, core.entropy.jobId()));
}

function isOfOtherMember({ foreign, uid }: Job, { definition }: Schedule): boolean {
  return foreign === 'submitted' && (definition.isForeign !== true || uid !== definition.uid);
}

/** Plans the next firing. With `catchUp: 'all'`, each missed time fires in turn. `latest` skips the missed times. */
function advanceSchedule(core: Core, schedule: Schedule): void {
  const { definition } = schedule;
  const due = schedule.nextAt ?? core.now.wall;
  const { wall } = core.now;
  if (definition.kind === 'cron') {
    const from = definition.catchUp === 'all' ? due : Math.max(due, wall);
    if (schedule.interimAt === null) schedule.nextAt = nextCron(definition, from + 1);
  } else {
    if (schedule.interimAt !== null)
      schedule.interimAt = latestSlot(definition, schedule.interimAt, wall) + definition.everyMs;
    const next = due + definition.everyMs;
    if (next > wall || definition.catchUp === 'all') schedule.nextAt = next;
    else schedule.nextAt = next + Math.ceil((wall - next + 1) / definition.everyMs) * definition.everyMs;
  }
  schedule.revision++;
  core.records.schedules.add(schedule);
  planSchedule(core, schedule);
}
