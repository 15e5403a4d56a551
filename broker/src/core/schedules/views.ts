/** Serializes schedules for replies, and handles the requests that list them. */
import { isWithin } from '@reelhost/protocol';
import type { ScheduleView } from '@reelhost/protocol/internal';
import { mayAccess } from '../jobs/access.js';
import { fitsPlainClient, isLarge } from '../jobs/job-view.js';
import type { Peer } from '../model/peer.js';
import { recentJobIds, type Schedule } from '../model/schedule.js';
import { expectedEnd } from '../model/timers.js';
import { type Core, type RequestOf, refuse, reply } from '../state.js';

/** A reply omits a schedule's arguments if their JSON is nested deeper than this. A page adds three more levels. */
const ARGS_LEVELS = 30;
/** `inspect` omits a schedule's arguments if they are longer than this, because a page may have 500 schedules. */
const INSPECTED_ARGS_LENGTH = 4096;
/** The space in a frame that is reserved for a schedule's fields other than its arguments. */
const FIELDS_LENGTH = 4096;

/** The jobs of a schedule that are unfinished, oldest first. */
export function activeJobIds(core: Core, schedule: Schedule): string[] {
  return recentJobIds(schedule).filter((id) => core.jobs.has(id));
}

/** Serializes a schedule without its arguments, its job options, and its cron expression or interval. */
export function scheduleText(core: Core, schedule: Schedule): string {
  const { task, kind, timezone, overlap, catchUp } = schedule.definition;
  return JSON.stringify({
    id: schedule.id,
    task,
    kind,
    timezone,
    overlap,
    catch_up: catchUp,
    next_at: nextFiring(core, schedule),
    last_at: schedule.lastAt,
    cancelled_at: schedule.cancelledAt,
    revision: schedule.revision,
    active_job_id: activeJobIds(core, schedule).at(-1) ?? null,
  } satisfies ScheduleView);
}

function nextFiring(core: Core, { cancelledAt, nextAt, interimAt, timer }: Schedule): number | null {
  return cancelledAt !== null || nextAt === null ? null : (interimAt ?? expectedEnd(core.now, nextAt, timer));
}

export function scheduleStatus(core: Core, peer: Peer, request: RequestOf<'schedule_status'>): void {
  const schedule = core.schedules.get(request.schedule_id);
  if (schedule === undefined) return refuse(core, peer, request, 'schedule_not_found', 'there is no such schedule');
  reply(core, peer, 'schedule_status', request.request_id, `,"schedule":${definedText(core, schedule)}`);
}

/** Handles `schedules`. A page ends early if it could exceed the frame size that Tay's own clients accept. */
export function listSchedules(core: Core, peer: Peer, request: RequestOf<'schedules'>): void {
  const left = schedulesAfter(core, peer, request.cursor);
  const texts: string[] = [];
  let length = 0;
  for (const schedule of left.slice(0, request.limit)) {
    const text = definedText(core, schedule);
    length += text.length + 1;
    if (texts.length > 0 && isLarge(core, length)) break;
    texts.push(text);
  }
  const cursor = JSON.stringify(nextCursor(left, texts.length));
  reply(core, peer, 'schedules', request.request_id, `,"schedules":[${texts.join(',')}],"next_cursor":${cursor}`);
}

/** Returns one page of schedules for `inspect` as JSON text, and the cursor of the next page. */
export function inspectedSchedules(
  core: Core,
  peer: Peer,
  { cursor, limit }: RequestOf<'inspect'>,
): [string, string | null] {
  const left = schedulesAfter(core, peer, cursor);
  const texts = left.slice(0, limit).map((schedule) => {
    const { kind, cron, everyMs, args, options } = schedule.definition;
    const timing = kind === 'cron' ? { cron } : { every_ms: everyMs };
    const more: Partial<ScheduleView> = { ...timing, options, last_job_id: schedule.lastJobId };
    return withArgs(core, schedule, args.length <= INSPECTED_ARGS_LENGTH && isWithin(args, ARGS_LEVELS), more);
  });
  return [`[${texts.join(',')}]`, nextCursor(left, texts.length)];
}

/** Serializes a schedule with its arguments, job options, and cron expression or interval, under Tay's field names. */
function definedText(core: Core, schedule: Schedule): string {
  const { kind, cron, everyMs, args, options } = schedule.definition;
  const fits = fitsPlainClient(core, args, ARGS_LEVELS, FIELDS_LENGTH);
  return withArgs(core, schedule, fits, { expression: kind === 'cron' ? cron : everyMs, options });
}

function withArgs(core: Core, schedule: Schedule, fits: boolean, more: object): string {
  const args = fits ? schedule.definition.args : 'null';
  return `${scheduleText(core, schedule).slice(0, -1)},"args":${args},${JSON.stringify(more).slice(1)}`;
}

function schedulesAfter(core: Core, peer: Peer, cursor = ''): Schedule[] {
  const left = [...core.schedules.values()].filter(
    (each) => byCodePoint(each.id, cursor) > 0 && mayAccess(core, peer, each),
  );
  return left.sort((a, b) => byCodePoint(a.id, b.id));
}

function nextCursor(left: readonly Schedule[], shown: number): string | null {
  return left.length > shown ? (left[shown - 1]?.id ?? null) : null;
}

/**
 * Compares ids in UTF-8 order, as Tay does. Tay's Python client rejects cursors in any other order, and `<` would
 * compare UTF-16 units.
 */
function byCodePoint(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}
