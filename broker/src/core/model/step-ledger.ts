/**
 * Holds the step records of one root job with indexes, so that a request or the end of a step does not scan all of
 * them. The indexes are derived from the records, and are never stored.
 */
import { isNestedIn, pathKey, pathOfKey, type StepRecord } from './step-record.js';

/** All step records of one root job. Change them with {@link putRecord}. */
export interface StepLedger {
  /** By {@link pathKey}. */
  readonly records: Map<string, StepRecord>;
  /**
   * Counts the accepted requests to run or replay a step of this root job, across all its attempts. Each request gets
   * the new count as its sequence number, and step records use these numbers to order events.
   */
  requests: number;
  /** The paths of the failed steps without `isPassed`, by `askedIn`. */
  readonly openFailures: PathGroups;
  /** The paths of the steps with `isPassed`, by the path of each step around them, and by '' for the root job. */
  readonly passedFailures: PathGroups;
  readonly repeats: RepeatTree;
}

type PathGroups = Map<string, Set<string>>;

/** The steps that ran again after their first end, in a binary tree over the values of `firstEnded`. */
interface RepeatTree {
  /** The highest `ran` in this subtree. */
  lastRan: number;
  lower?: RepeatTree;
  upper?: RepeatTree;
  /** Of a leaf, in the order of `ran`. */
  runs?: { readonly path: string; readonly ran: number }[];
}

/** More sequence numbers than a job can use. */
const TREE_SPAN = 2 ** 40;

/** @param stored of two records with one path, the later one counts */
export function newLedger(stored: readonly StepRecord[]): StepLedger {
  const ledger: StepLedger = {
    records: new Map(stored.map((record) => [record.path, record])),
    requests: stored.reduce((highest, { course }) => Math.max(highest, course.asked), 0),
    openFailures: new Map(),
    passedFailures: new Map(),
    repeats: { lastRan: 0 },
  };
  for (const record of [...ledger.records.values()].sort((a, b) => a.course.ran - b.course.ran)) {
    for (const group of groupsOf(ledger, record)) group.add(record.path);
    addRepeat(ledger.repeats, record);
  }
  return ledger;
}

/** A changed `ran` must be the highest one so far. */
export function putRecord(ledger: StepLedger, record: StepRecord): void {
  const old = ledger.records.get(record.path);
  ledger.records.set(record.path, record);
  for (const group of old === undefined ? [] : groupsOf(ledger, old)) group.delete(record.path);
  for (const group of groupsOf(ledger, record)) group.add(record.path);
  if (record.course.ran !== old?.course.ran) addRepeat(ledger.repeats, record);
}

/** The failed steps without `isPassed` that this execution requested last. */
export function openFailuresOf({ records, openFailures }: StepLedger, executionId: string): StepRecord[] {
  return [...(openFailures.get(executionId) ?? [])].flatMap((path) => records.get(path) ?? []);
}

/** The steps with `isPassed` that are nested in the step `outer`. An empty path stands for the root job. */
export function passedFailuresIn({ records, passedFailures }: StepLedger, outer: readonly string[]): StepRecord[] {
  return [...(passedFailures.get(pathKey(outer)) ?? [])].flatMap((path) => records.get(path) ?? []);
}

/**
 * Finds an earlier step that has run again since this step ran, so that this step's recorded result may be stale. A
 * step is earlier if it first ended before this one ran, and is not around it. Of several, the one whose first end was
 * latest is returned, and of those the one that ran last.
 * @returns its path
 */
export function lastRepeatedBefore({ repeats }: StepLedger, { path, course: { ran } }: StepRecord): string | undefined {
  const search = (tree: RepeatTree | undefined, start: number, span: number): string | undefined => {
    if (tree === undefined || tree.lastRan <= ran || start >= ran) return undefined;
    if (span > 1) return search(tree.upper, start + span / 2, span / 2) ?? search(tree.lower, start, span / 2);
    const last = tree.runs?.findLast((run) => !isNestedIn(path, run.path));
    return last !== undefined && last.ran > ran ? last.path : undefined;
  };
  return search(repeats, 0, TREE_SPAN);
}

function groupsOf({ openFailures, passedFailures }: StepLedger, { path, askedIn, course }: StepRecord): Set<string>[] {
  if (course.isPassed !== true) return course.failed === undefined ? [] : [groupOf(openFailures, askedIn)];
  const names = pathOfKey(path);
  return names.map((_, depth) => groupOf(passedFailures, pathKey(names.slice(0, depth))));
}

function groupOf(groups: PathGroups, key: string): Set<string> {
  const group = groups.get(key) ?? new Set();
  groups.set(key, group);
  return group;
}

function addRepeat(root: RepeatTree, { path, course: { ran, firstEnded = ran } }: StepRecord): void {
  if (firstEnded >= ran) return;
  let tree = root;
  for (let half = TREE_SPAN / 2; half >= 1; half /= 2) {
    tree.lastRan = ran;
    const side = Math.floor(firstEnded / half) % 2 === 0 ? 'lower' : 'upper';
    tree[side] ??= { lastRan: ran };
    tree = tree[side];
  }
  tree.lastRan = ran;
  tree.runs ??= [];
  tree.runs.push({ path, ran });
}
