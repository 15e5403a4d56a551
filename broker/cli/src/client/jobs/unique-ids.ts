/**
 * Decides how many characters of each id `jobs` and `top` show, so that the prefix identifies one job. The usual 8 may
 * be ambiguous, because the broker's ids begin with the time, and a client may choose any id. This module queries the
 * broker, because a job that is not shown can make a prefix ambiguous too.
 */

import { fieldsOf, textOf } from '../../core/json-fields.js';
import { idsIn } from '../../terminal/wait-reasons.js';
import { type Broker, inspect, inspectPages } from '../connect/connection.js';
import { inBatches, type JobEntry } from './history.js';
import { ID_SHOWN, type IdFormat, shortId, withoutDashes } from './job-ids.js';

/** A job whose id is shown. The ids in its wait and failure reasons may be shown too, as may a step's `root`. */
export type ShownJob = Pick<JobEntry, 'id'> & Partial<JobEntry>;

/**
 * The prefix lengths to try before the whole id. The broker's ids encode the millisecond in 12 characters, and a
 * counter in the next 6.
 */
const LENGTHS = [ID_SHOWN, 12, 18];
const PAGE = 500;
/** For more ids than this, reading the whole list may cost less than a query for each. */
const FEW_IDS = 100;

/** One of the broker's lists in which `findEntries` searches for an id. */
interface Scope {
  readonly what: 'jobs' | 'sessions';
  readonly topLevel?: true;
  /**
   * How many matches of a prefix to read. Sessions need more than two, because the broker also searches all their
   * labels for the prefix, so some matches have unrelated ids.
   */
  readonly limit: number;
  /**
   * The cost of a query for one id, measured in rows read from the whole list. It is infinite for sessions, because
   * they have no index, so each query scans them all.
   */
  readonly rowsPerQuery: number;
}

const JOBS: Scope = { what: 'jobs', topLevel: true, limit: 2, rowsPerQuery: 10 };
const STEPS: Scope = { what: 'jobs', limit: 2, rowsPerQuery: 10 };
const SESSIONS: Scope = { what: 'sessions', limit: 32, rowsPerQuery: Number.POSITIVE_INFINITY };

/** Like `shortId`, but with more characters for those of these jobs that need them. @throws BrokerError */
export async function readUniqueIds(client: Broker, jobs: readonly ShownJob[]): Promise<IdFormat> {
  const scopes = scopesOf(jobs);
  const lengths = new Map<string, number>();
  for (const scope of new Set(scopes.values())) {
    const ids = [...scopes.keys()].filter((id) => scopes.get(id) === scope);
    for (const [id, length] of await neededLengths(client, scope, ids)) lengths.set(id, length);
  }
  return (job) => {
    const id = wholeId(job);
    return id.slice(0, Math.max(shortId(job).length, lengths.get(id) ?? 0));
  };
}

/** The ids that {@link readUniqueIds} would check. */
export function shownIds(jobs: readonly ShownJob[]): string[] {
  return [...scopesOf(jobs).keys()];
}

function scopesOf(jobs: readonly ShownJob[]): Map<string, Scope> {
  const scopes = new Map<string, Scope>();
  for (const { ops = [], currentSteps = [], failedStep, reason, root } of jobs) {
    const waits = [...ops, ...currentSteps].flatMap(({ waiting, progress }) => [waiting?.message, progress?.detail]);
    for (const id of idsIn([reason, failedStep?.reason, ...waits].join('\n'))) scopes.set(id, JOBS);
    if (root !== undefined) scopes.set(root, JOBS);
  }
  for (const job of jobs) scopes.set(wholeId(job), scopeOf(job));
  return scopes;
}

function scopeOf({ id, from, ops, root }: ShownJob): Scope {
  if (from === 'gateway' || (ops !== undefined && ops[0]?.id !== id)) return SESSIONS;
  return root === undefined ? JOBS : STEPS;
}

function wholeId({ id, from }: Parameters<IdFormat>[0]): string {
  return from === 'bencher' ? withoutDashes(id) : id;
}

/** Maps each id to the prefix length that makes it unique. An id that is unique at the first length has no entry. */
async function neededLengths(client: Broker, scope: Scope, ids: readonly string[]): Promise<Map<string, number>> {
  const { what, topLevel, limit, rowsPerQuery } = scope;
  const known = new Set(ids);
  const learn = (page: readonly unknown[]): void => {
    for (const item of page) known.add(idOf(item));
  };
  const learnAll = async (): Promise<boolean> => {
    for await (const page of inspectPages(client, what, { topLevel, limit: PAGE })) {
      learn(page);
      if (known.size > ids.length * rowsPerQuery) return false;
    }
    return true;
  };
  const knowsAll = ids.length > FEW_IDS && (await learnAll());
  const lengths = new Map<string, number>();
  let open = ids;
  for (const [at, length] of LENGTHS.entries()) {
    const shared = sharedPrefixes(known, length);
    const prefixes = open.filter((id) => id.length > length).map((id) => id.slice(0, length));
    const unchecked = knowsAll ? [] : prefixes.filter((prefix) => !shared.has(prefix));
    for (const { data } of await inBatches(unchecked, (id) => inspect(client, what, { id, topLevel, limit })))
      learn(data);
    const ambiguous = sharedPrefixes(known, length);
    open = open.filter((id) => ambiguous.has(id.slice(0, length)));
    if (open.length === 0) break;
    for (const id of open) lengths.set(id, LENGTHS[at + 1] ?? id.length);
  }
  return lengths;
}

/** Returns the id of a job or a session. The session of a gateway's job has that job's id in a label. */
function idOf(item: unknown): string {
  const { id, labels, session_id: sessionId } = fieldsOf(item);
  return textOf(id) ?? textOf(fieldsOf(labels)['jobId']) ?? String(sessionId);
}

function sharedPrefixes(ids: ReadonlySet<string>, length: number): Set<string> {
  const seen = new Set<string>();
  const shared = new Set<string>();
  for (const id of ids) {
    const prefix = id.slice(0, length);
    if (seen.has(prefix)) shared.add(prefix);
    seen.add(prefix);
  }
  return shared;
}
