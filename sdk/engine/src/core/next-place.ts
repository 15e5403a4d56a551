/**
 * Decides where work runs next after a failure, from the record of its earlier failures. A decision lists choices, each
 * a set of runners to avoid. session/placement.ts asks the gateway which choice leaves a usable runner, and carries out
 * the decision.
 *
 * Work changes its runner only through this decision, and each kind of failure has a limit, so no work moves for ever.
 * Video work avoids the runners that it has left. The job of an offered task also ranks the other runners, and keeps
 * its record from one attempt to the next.
 */
import { type Fault, faultOf } from '@reelhost/reelbolt-protocol/faults';

/** The maximum number of runners that the gateway lets one job avoid. */
export const MAX_AVOIDED = 32;

/** How often one attempt may request a new gateway job after each kind of failure. */
export const MAX_FAILURES = {
  lost: 4,
  /** The limit is high, because hand-backs and evictions are no fault of the work. Further ones count as `lost`. */
  handedBack: 32,
  // The next four are the kinds of `Fault`. The likelier the input is to blame, the fewer runners the work is tried on.
  host: 32,
  suspect: 8,
  unsuited: 3,
  input: 0,
  lacking: 32,
  refused: MAX_AVOIDED,
  /** The third crash ends a job, as it does on a broker with the default `max_interruptions`. */
  crashed: 2,
  /**
   * This limit is high, because whenever an executor restarts, its runner may stop offering the task and return all
   * jobs that wait for it.
   */
  withdrawn: 100,
  blocked: 32,
} as const;

/** How often one runner tries an op whose error may be transient. */
const MAX_TRIES = 4;
/** If only avoided runners match queued work for this long, the work stops avoiding them. */
const AVOIDED_MS = 60_000;
/**
 * The delay before a new job is requested after a runner has stopped offering the task, because the gateway needs a few
 * seconds to learn of that.
 */
const WITHDRAWN_MS = 2_000;
/** These errors are retried even if the runner calls them final, because each try gets a new URL. */
const WITH_A_NEW_URL = ['stage_failed', 'publish_failed'];
const REFUSALS = ['invalid_args', 'offer_refused'];
/** A shell's codes for a program that is not executable, or not found. */
const CANNOT_START = [126, 127];

type Kind = keyof typeof MAX_FAILURES;
type RunnerId = string | undefined;

export interface PlaceRecord {
  /** The work is a job of an offered task. */
  readonly isTask: boolean;
  /** The failures of this attempt, oldest first. */
  readonly failures: readonly { readonly kind: Kind; readonly runnerId: RunnerId }[];
  /** The runners on which earlier attempts have failed, oldest first. */
  readonly failedOn: readonly string[];
}

export interface OpError {
  readonly op: string;
  readonly code: string;
  readonly retryable: boolean;
  readonly notStarted: boolean;
  /** How often this runner has tried the op. */
  readonly tries: number;
  /** Whether the op runs the task itself, as opposed to transferring one of its files. */
  readonly isTheTask: boolean;
}

export type PlaceEvent =
  | { readonly type: 'attemptBegan' }
  /** `unreachableMs` is how long only avoided runners have matched the work. */
  | { readonly type: 'queued'; readonly unreachableMs: number; readonly isWorking: boolean }
  | { readonly type: 'runnerLost'; readonly isBlameless: boolean }
  | { readonly type: 'runnerLacks' }
  /** The task waits on its runner for a slot or a resource. */
  | { readonly type: 'taskBlocked' }
  | { readonly type: 'taskFailed'; readonly exitCode: number }
  | ({ readonly type: 'opFailed' } & OpError);

/** The runner that has the work, and the runners that its gateway job avoids. */
export interface Whereabouts {
  readonly runnerId: RunnerId;
  readonly avoided: readonly string[];
}

export interface Choice {
  readonly avoid: readonly string[];
  /**
   * The state that at least one runner outside `avoid` must have. `connected` includes a paused runner, and `working` a
   * busy one. A `free` runner has a free slot, and a `ready` one also reports that the task can start.
   */
  readonly needs: 'nothing' | 'connected' | 'working' | 'free' | 'ready';
}

export interface Decision {
  /** The choices in order of preference. The first one that has a runner is taken. */
  readonly choices: readonly Choice[];
  /** What happens if no choice has a runner: the op is retried on its runner, nothing changes, or the work ends. */
  readonly otherwise: 'retry' | 'stay' | 'end';
  /**
   * The work's failure record, updated for the event. It applies if a choice is taken. The job of an offered task also
   * keeps it for its next attempt if this attempt ends.
   */
  readonly record: PlaceRecord;
  /** Whether the work waits for recently disconnected runners before it ends. */
  readonly awaitsAbsent?: boolean;
  /** The pause before taking a choice whose `needs` is `nothing`, because that choice may lead to the same runner. */
  readonly delayMs?: number;
  /**
   * Whether one more crash would end the job. Such jobs of one sender run one at a time, so that one of them cannot end
   * the others by crashing an executor that they share.
   */
  readonly runsAlone?: boolean;
}

/** What the gateway reports about the runners that a choice does not avoid. */
export interface Outlook {
  readonly reason: string;
  readonly freeSlots: number;
  readonly readyRunners?: number | undefined;
}

export function newRecord(isTask: boolean): PlaceRecord {
  return { isTask, failures: [], failedOn: [] };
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
      // Consider only connected runners, and wait for no others, because the exit code may be the task's normal result.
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

export function countOf({ failures }: PlaceRecord, kind: Kind): number {
  return failures.filter((failure) => failure.kind === kind).length;
}

const FAULTS: readonly Kind[] = ['host', 'suspect', 'unsuited', 'lacking'];
/** After one of these failures, the attempt avoids the runner for as long as another runner is left. */
const BARRING: readonly Kind[] = [...FAULTS, 'refused'];
const RUN_FAILURES: readonly Kind[] = ['crashed', 'lost', 'input'];

function beginAttempt(earlier: PlaceRecord): Decision {
  const failedOn = latest([...earlier.failedOn, ...runnersOf(earlier, [...FAULTS, ...RUN_FAILURES])]);
  const record = { ...earlier, failures: [], failedOn };
  return { record, choices: preferences(record, 'nothing'), otherwise: 'stay' };
}

/**
 * Decides whether queued work should avoid fewer runners. Each change replaces the gateway's job, but that happens only
 * a few times during one wait, because the list of avoided runners only shrinks.
 */
function whileQueued(record: PlaceRecord, unreachableMs: number, isWorking: boolean, at: Whereabouts): Decision {
  const stay = { record, otherwise: 'stay' } as const;
  if (unreachableMs > AVOIDED_MS) return { ...stay, choices: [{ avoid: [], needs: 'nothing' }] };
  if (!record.isTask) return { ...stay, choices: [] };
  const isLooser = ({ avoid }: Choice): boolean =>
    avoid.length < at.avoided.length && avoid.every((id) => at.avoided.includes(id));
  // Stop avoiding runners where the task was only blocked or withdrawn, because they may be able to run it by now.
  const choices = preferences(record, 'working', []).slice(0, isWorking ? 1 : undefined);
  return { ...stay, choices: choices.filter(isLooser) };
}

function afterLoss(record: PlaceRecord, isBlameless: boolean, at: Whereabouts): Decision {
  const isExcused = isBlameless && countOf(record, 'handedBack') < MAX_FAILURES.handedBack;
  // Prefer another runner if this one has lost the work twice. Two hosts may be sharing its key, and disconnecting each
  // other.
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
    return { ...decision, runsAlone: countOf(decision.record, 'crashed') === MAX_FAILURES.crashed };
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
  // Retry a fault that may be transient on the same runner first, because another runner must repeat all earlier steps.
  const isPersistent = isLast || fault === 'host' || code === 'disk_full';
  // `unsupported_op` causes no move here, because the event `runnerLacks` has already searched for another runner.
  if (isPersistent && op !== 'close' && code !== 'unsupported_op') return afterFault(record, fault, isLast, at);
  return { record, choices: [], otherwise: isLast ? 'end' : 'retry' };
}

function afterFault(record: PlaceRecord, fault: Fault, isLast: boolean, at: Whereabouts): Decision {
  const choose = (next: PlaceRecord): Choice[] => (record.isTask ? preferences(next, 'connected') : [elsewhere(at)]);
  const decision = decide(record, fault, at, choose, isLast ? 'end' : 'retry');
  return { ...decision, awaitsAbsent: isLast && fault !== 'unsuited' };
}

/**
 * Lists the choices of a task that cannot start on its runner. The job returns to a runner where it has already waited
 * only if that runner reports that the task can start.
 */
function whileBlocked(record: PlaceRecord, { runnerId }: Whereabouts): Choice[] {
  const bad = [...record.failedOn, ...runnersOf(record, [...RUN_FAILURES, ...BARRING])];
  return [
    { avoid: latest([...bad, ...runnersOf(record, ['blocked'])]), needs: 'free' },
    { avoid: latest([...bad, runnerId]), needs: 'ready' },
  ];
}

/**
 * Lists the choices of a task's job, from the best to the last resort. The job prefers a runner where it has had no
 * problem, then one where it has not failed, then any but the runner of its last failure.
 */
function preferences(record: PlaceRecord, last: Choice['needs'], passing: readonly Kind[] = ['withdrawn']): Choice[] {
  const barred = runnersOf(record, BARRING);
  const failed = latest([...record.failedOn, ...runnersOf(record, RUN_FAILURES)]);
  const preferred = [[...runnersOf(record, passing), ...failed], failed, failed.slice(-1)]
    .map((shunned) => latest([...shunned, ...barred]))
    .filter((avoid, at, all) => avoid.length > (all[at + 1] ?? barred).length);
  // If the latest failure was on a runner in `barred`, a last resort that needs `nothing` does not avoid that runner.
  const current = last === 'nothing' ? record.failures.at(-1)?.runnerId : undefined;
  return [
    ...preferred.map((avoid): Choice => ({ avoid, needs: 'working' })),
    { avoid: barred.filter((id) => id !== current), needs: last },
  ];
}

/** Records a failure and lists the choices. There are none once its kind of failure has exceeded its limit. */
function decide(
  before: PlaceRecord,
  kind: Kind,
  { runnerId }: Whereabouts,
  choose: (record: PlaceRecord) => Choice[],
  otherwise: Decision['otherwise'] = 'end',
): Decision {
  const record = { ...before, failures: [...before.failures, { kind, runnerId }] };
  return { record, otherwise, choices: countOf(record, kind) > MAX_FAILURES[kind] ? [] : choose(record) };
}

function elsewhere({ avoided, runnerId }: Whereabouts): Choice {
  return { avoid: latest([...avoided, runnerId]), needs: 'connected' };
}

function runnersOf({ failures }: PlaceRecord, kinds: readonly Kind[]): string[] {
  return latest(failures.filter(({ kind }) => kinds.includes(kind)).map(({ runnerId }) => runnerId));
}

/** Keeps only the last occurrence of each runner, and at most the last {@link MAX_AVOIDED} runners. */
function latest(ids: readonly RunnerId[]): string[] {
  const known = ids.filter((id) => id !== undefined);
  return known.filter((id, at) => known.lastIndexOf(id) === at).slice(-MAX_AVOIDED);
}
