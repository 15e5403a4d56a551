/**
 * Decides where work goes after a setback, from the record of its earlier ones. session/placement.ts asks the gateway
 * which of the choices has a runner, and carries the decision out.
 *
 * Work changes its runner only through this decision, and each kind of setback has a limit, so all work ends. Video work
 * keeps off the runners that it has left. The job of an offered task also prefers runners, and its record outlasts an
 * attempt.
 */
import { type Fault, faultOf } from '@reelhost/reelbolt-protocol/faults';

/** The gateway's limit. */
export const MAX_AVOIDED = 32;

/** How often one attempt may go on after each kind of setback. */
export const MAX_SETBACKS = {
  lost: 4,
  /** Hand-backs and evictions say nothing about the work. Further ones count as lost runners. */
  handedBack: 32,
  // The likelier it is that the input causes a fault, the fewer runners it is tried on.
  host: 32,
  suspect: 8,
  unsuited: 3,
  input: 0,
  lacking: 32,
  refused: MAX_AVOIDED,
  /** The third crash ends a job, as it does on a broker with the default `max_interruptions`. */
  crashed: 2,
  /** Each restart of an executor may withdraw its task from all jobs that wait, so this limit is high. */
  withdrawn: 100,
  blocked: 32,
} as const;

/** Tries of an op whose error may pass. */
const MAX_TRIES = 4;
/** If only runners that failed the work are left for this long, they get another chance. */
const AVOIDED_MS = 60_000;
/** The gateway needs a few seconds to learn that a runner has withdrawn a task. */
const WITHDRAWN_MS = 2_000;
/** A new URL helps against these, even if the runner calls them final. */
const WITH_A_NEW_URL = ['stage_failed', 'publish_failed'];
const REFUSALS = ['invalid_args', 'offer_refused'];
/** A shell's codes for a program that is not executable, or not found. */
const CANNOT_START = [126, 127];

type Kind = keyof typeof MAX_SETBACKS;
type RunnerId = string | undefined;

export interface PlaceRecord {
  /** The work is a job of an offered task. */
  readonly isTask: boolean;
  /** Those of this attempt, oldest first. */
  readonly setbacks: readonly { readonly kind: Kind; readonly runnerId: RunnerId }[];
  /** Where earlier attempts have failed, the latest last. */
  readonly failedOn: readonly string[];
}

export interface OpError {
  readonly op: string;
  readonly code: string;
  readonly retryable: boolean;
  readonly notStarted: boolean;
  /** How often this runner has tried the op. */
  readonly tries: number;
  /** The op is the task itself, and does not only move a file. */
  readonly isTheTask: boolean;
}

export type PlaceEvent =
  | { readonly type: 'attemptBegan' }
  /** `unreachableMs`: for so long only avoided runners have matched. */
  | { readonly type: 'queued'; readonly unreachableMs: number; readonly isWorking: boolean }
  | { readonly type: 'runnerLost'; readonly isBlameless: boolean }
  | { readonly type: 'runnerLacks' }
  /** The task waits on its runner for a slot or a resource. */
  | { readonly type: 'taskBlocked' }
  | { readonly type: 'taskFailed'; readonly exitCode: number }
  | ({ readonly type: 'opFailed' } & OpError);

/** Where the work is, and which runners its order avoids. */
export interface Whereabouts {
  readonly runnerId: RunnerId;
  readonly avoided: readonly string[];
}

export interface Choice {
  readonly avoid: readonly string[];
  /**
   * What one of the other runners must be. `connected` includes one that is paused, and `working` one that is busy.
   * `free` has a free slot, and `ready` also reports that the task can start.
   */
  readonly needs: 'nothing' | 'connected' | 'working' | 'free' | 'ready';
}

export interface Decision {
  /** The first one that has a runner is taken. */
  readonly choices: readonly Choice[];
  /** Without one, the op is tried again where it is, the work stays as it is, or it ends. */
  readonly otherwise: 'retry' | 'stay' | 'end';
  /** The record once a choice is taken. A task's job also keeps it if it ends, for its next attempt. */
  readonly record: PlaceRecord;
  /** Before the work ends, it waits for runners that have just left. */
  readonly awaitsAbsent?: boolean;
  /** The pause before a choice that needs nothing, and so may lead to the same runner. */
  readonly delayMs?: number;
  /** The next crash ends the job, so it must not share an executor with another job that has crashed as often. */
  readonly runsAlone?: boolean;
}

/** What the gateway says about the runners that a choice leaves. */
export interface Outlook {
  readonly reason: string;
  readonly freeSlots: number;
  readonly readyRunners?: number | undefined;
}

export function newRecord(isTask: boolean): PlaceRecord {
  return { isTask, setbacks: [], failedOn: [] };
}

export function nextPlace(record: PlaceRecord, event: PlaceEvent, at: Whereabouts): Decision {
  switch (event.type) {
    case 'attemptBegan':
      return beginAttempt(record);
    case 'queued':
      return whileQueued(record, event.unreachableMs, event.isWorking, at);
    case 'runnerLost':
      return afterLoss(record, event.isBlameless, at);
    case 'runnerLacks':
      return decide(record, 'lacking', at, () => [elsewhere(at)], 'stay');
    case 'taskBlocked':
      return decide(record, 'blocked', at, (next) => whileBlocked(next, at), 'stay');
    case 'taskFailed':
      // The code may be the task's own answer, which must not wait for any host that happens to be away.
      return decide(record, CANNOT_START.includes(event.exitCode) ? 'suspect' : 'input', at, (next) =>
        preferences(next, 'connected'),
      );
    case 'opFailed':
      return (record.isTask ? afterTaskError(record, event, at) : undefined) ?? afterError(record, event, at);
  }
}

export function isMet({ needs }: Choice, { reason, freeSlots, readyRunners = 0 }: Outlook): boolean {
  if (needs === 'nothing') return true;
  if (reason !== 'busy') return needs === 'connected' && reason === 'unavailable';
  return needs === 'free' ? freeSlots > 0 : needs !== 'ready' || readyRunners > 0;
}

export function countOf({ setbacks }: PlaceRecord, kind: Kind): number {
  return setbacks.filter((setback) => setback.kind === kind).length;
}

const FAULTS: readonly Kind[] = ['host', 'suspect', 'unsuited', 'lacking'];
/** The attempt returns to such a runner only if nothing else is left. */
const BARRING: readonly Kind[] = [...FAULTS, 'refused'];
const FAILURES: readonly Kind[] = ['crashed', 'lost', 'input'];

function beginAttempt(earlier: PlaceRecord): Decision {
  const failedOn = latest([...earlier.failedOn, ...runnersOf(earlier, [...FAULTS, ...FAILURES])]);
  const record = { ...earlier, setbacks: [], failedOn };
  return { record, choices: preferences(record, 'nothing'), otherwise: 'stay' };
}

/** The avoided runners only become fewer, so one wait has few orders. */
function whileQueued(record: PlaceRecord, unreachableMs: number, isWorking: boolean, at: Whereabouts): Decision {
  const stay = { record, otherwise: 'stay' } as const;
  if (unreachableMs > AVOIDED_MS) return { ...stay, choices: [{ avoid: [], needs: 'nothing' }] };
  if (!record.isTask) return { ...stay, choices: [] };
  const isLooser = ({ avoid }: Choice): boolean =>
    avoid.length < at.avoided.length && avoid.every((id) => at.avoided.includes(id));
  // A runner that was only busy may have become free meanwhile.
  const choices = preferences(record, 'working', []).slice(0, isWorking ? 1 : undefined);
  return { ...stay, choices: choices.filter(isLooser) };
}

function afterLoss(record: PlaceRecord, isBlameless: boolean, at: Whereabouts): Decision {
  const isExcused = isBlameless && countOf(record, 'handedBack') < MAX_SETBACKS.handedBack;
  // A runner that loses the same work twice may share its key with another host.
  const isAgain = !isExcused && at.runnerId !== undefined && runnersOf(record, ['lost']).includes(at.runnerId);
  const anywhere: Choice = { avoid: at.avoided, needs: 'nothing' };
  return decide(record, isExcused ? 'handedBack' : 'lost', at, () => [...(isAgain ? [elsewhere(at)] : []), anywhere]);
}

function afterTaskError(record: PlaceRecord, { op, code, isTheTask }: OpError, at: Whereabouts): Decision | undefined {
  const anywhere = (next: PlaceRecord): Choice[] => preferences(next, 'nothing');
  if (code === 'handed_back' && op !== 'close')
    return { ...decide(record, 'withdrawn', at, anywhere), delayMs: WITHDRAWN_MS };
  if (!isTheTask) return undefined;
  if (code === 'unsupported_op') return { ...decide(record, 'withdrawn', at, anywhere), delayMs: WITHDRAWN_MS };
  if (code === 'executor_lost') {
    const decision = decide(record, 'crashed', at, anywhere);
    return { ...decision, runsAlone: countOf(decision.record, 'crashed') === MAX_SETBACKS.crashed };
  }
  if (!REFUSALS.includes(code)) return undefined;
  return decide(record, 'refused', at, (next) => [
    ...preferences(next, 'connected'),
    { avoid: runnersOf(next, ['refused']), needs: 'connected' },
  ]);
}

function afterError(record: PlaceRecord, error: OpError, at: Whereabouts): Decision {
  const { op, code, retryable, tries } = error;
  const fault = faultOf(error);
  const isLast = tries >= MAX_TRIES || !(retryable || WITH_A_NEW_URL.includes(code));
  // A move repeats all earlier steps, so a fault that may pass gets its retries first.
  const isLasting = isLast || fault === 'host' || code === 'disk_full';
  // `runnerLacks` has looked for a runner with a missing op already.
  if (isLasting && op !== 'close' && code !== 'unsupported_op') return afterFault(record, fault, isLast, at);
  return { record, choices: [], otherwise: isLast ? 'end' : 'retry' };
}

function afterFault(record: PlaceRecord, fault: Fault, isLast: boolean, at: Whereabouts): Decision {
  const choose = (next: PlaceRecord): Choice[] => (record.isTask ? preferences(next, 'connected') : [elsewhere(at)]);
  const decision = decide(record, fault, at, choose, isLast ? 'end' : 'retry');
  return { ...decision, awaitsAbsent: isLast && fault !== 'unsuited' };
}

/** The job returns to a runner where it has waited only if that runner reports that the task can start. */
function whileBlocked(record: PlaceRecord, { runnerId }: Whereabouts): Choice[] {
  const bad = [...record.failedOn, ...runnersOf(record, [...FAILURES, ...BARRING])];
  return [
    { avoid: latest([...bad, ...runnersOf(record, ['blocked'])]), needs: 'free' },
    { avoid: latest([...bad, runnerId]), needs: 'ready' },
  ];
}

/**
 * The choices of a task's job, from the best to the last resort. It prefers a runner where nothing has happened to it,
 * then one where it has not failed, then one where it did not fail last.
 */
function preferences(record: PlaceRecord, last: Choice['needs'], passing: readonly Kind[] = ['withdrawn']): Choice[] {
  const barred = runnersOf(record, BARRING);
  const failed = latest([...record.failedOn, ...runnersOf(record, FAILURES)]);
  const preferred = [[...runnersOf(record, passing), ...failed], failed, failed.slice(-1)]
    .map((shunned) => latest([...shunned, ...barred]))
    .filter((avoid, at, all) => avoid.length > (all[at + 1] ?? barred).length);
  // A runner that was barred and has got the job again is the one to wait for.
  const current = last === 'nothing' ? record.setbacks.at(-1)?.runnerId : undefined;
  return [
    ...preferred.map((avoid): Choice => ({ avoid, needs: 'working' })),
    { avoid: barred.filter((id) => id !== current), needs: last },
  ];
}

/** Notes the setback. Beyond its limit there is no choice. */
function decide(
  before: PlaceRecord,
  kind: Kind,
  { runnerId }: Whereabouts,
  choose: (record: PlaceRecord) => Choice[],
  otherwise: Decision['otherwise'] = 'end',
): Decision {
  const record = { ...before, setbacks: [...before.setbacks, { kind, runnerId }] };
  return { record, otherwise, choices: countOf(record, kind) > MAX_SETBACKS[kind] ? [] : choose(record) };
}

function elsewhere({ avoided, runnerId }: Whereabouts): Choice {
  return { avoid: latest([...avoided, runnerId]), needs: 'connected' };
}

function runnersOf({ setbacks }: PlaceRecord, kinds: readonly Kind[]): string[] {
  return latest(setbacks.filter(({ kind }) => kinds.includes(kind)).map(({ runnerId }) => runnerId));
}

/** Each runner once, at its last place, and no more than an order can avoid. */
function latest(ids: readonly RunnerId[]): string[] {
  const known = ids.filter((id) => id !== undefined);
  return known.filter((id, at) => known.lastIndexOf(id) === at).slice(-MAX_AVOIDED);
}
