/** Reads what `top` shows. The cost of a read depends on the size of the screen, not on the length of the queue. */
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import {
  entryOf,
  findEntries,
  type JobEntry,
  type JobState,
  type Progress,
  readFailedRuns,
  readHistory,
  wholeOf,
} from '../client/jobs/history.js';
import { type IdFormat, shortId, withoutDashes } from '../client/jobs/job-ids.js';
import { envNamesOf, jobName } from '../client/jobs/job-names.js';
import { withCommandTitles } from '../client/jobs/queued-command.js';
import { readUniqueIds, type ShownJob, shownIds } from '../client/jobs/unique-ids.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { fieldsOf, numberOf, textOf } from '../core/json-fields.js';
import { resultText, stepText } from '../jobs/job-text.js';
import { type ActiveJob, activeJobs } from '../status/active-jobs.js';
import { type HostStatus, LIVE_VIEW, readHostStatus } from '../status/host-status.js';
import { waitingCount } from '../status/job-lines.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { plain } from '../terminal/terminal.js';

/** A job on the screen. Its texts are safe to print on a terminal, and its times are Unix ms. */
export interface JobRow {
  readonly id: string;
  readonly shortId: string;
  readonly from: JobEntry['from'];
  readonly name: string;
  readonly state: JobState;
  readonly suspended?: boolean;
  /** What the job is doing, what it waits for, or why it failed. */
  readonly status: string;
  /** The job's start time, plus the time that it has spent suspended. For a waiting job, when it was submitted. */
  readonly since: number | null;
  readonly endedAt: number | null;
  readonly progress: Progress | null;
  /** Its current step, with that step's progress or why it waits. */
  readonly step?: string | undefined;
  /** The resources that the job holds, such as "gpu 0". */
  readonly holds: string;
  readonly priority: number;
}

export interface Snapshot {
  /** When the snapshot was read, in Unix ms. */
  readonly at: number;
  readonly stateDir: string;
  readonly host: HostStatus;
  readonly running: readonly JobRow[];
  /** The waiting jobs, with the next to start first. */
  readonly waiting: readonly JobRow[];
  /** The number of waiting jobs that `waiting` omits. */
  readonly unlisted: number;
  /** The failures of the last 24 hours, newest first. */
  readonly failed: readonly JobRow[];
  /** The selected job, if it is in no list. */
  readonly selected?: JobRow | undefined;
}

export interface SnapshotQuery {
  /** How many waiting jobs to read. */
  readonly waiting: number;
  readonly selected?: string | undefined;
}

type Lists = Pick<Snapshot, 'running' | 'waiting' | 'unlisted' | 'failed' | 'selected'>;

/** The maximum number of waiting jobs to read, which is the most that the broker returns in one page. */
const MAX_WAITING = 500;
const MAX_FAILURES = 20;
const FAILURES_WITHIN_MS = 86_400_000;
const FAILURES_FRESH_MS = 30_000;
const MAX_TEXT_CELLS = 5 * TITLE_CHARS;
const NO_LISTS: Lists = { running: [], waiting: [], unlisted: 0, failed: [] };

export class SnapshotReader {
  #lists = NO_LISTS;
  #failures = { version: '', jobs: [] as readonly JobEntry[] };
  #ids = { version: '', format: shortId };

  #located: PathOptions | undefined;

  constructor(private readonly options: PathOptions) {}

  /**
   * The paths of the host that `top` shows. Once the broker has answered, they lead to its state directory too, because
   * pausing the host and reading a job's output need more than the socket.
   */
  get places(): PathOptions {
    return this.#located ?? this.options;
  }

  /** Reads a snapshot. It does not throw if the host is down, or goes down during the read. */
  async read(query: SnapshotQuery): Promise<Snapshot> {
    const host = await readHostStatus(this.places, LIVE_VIEW);
    if (host.broker.answers) {
      if (host.stateDir !== runningHost(this.places).stateDir)
        this.#located = { socket: host.socket, stateDir: host.stateDir };
      const read = (client: BrokerClient): Promise<Lists> => this.#readLists(client, host, query);
      this.#lists = await askBroker(runningHost(host).socket, ANSWER_WITHIN_MS, read).catch((error: unknown) => {
        if (error instanceof BrokerError) return this.#lists;
        throw error;
      });
    }
    // Keep the jobs of a stuck broker on the screen, below the message about that problem.
    else if (host.broker.code !== 'broker_stuck') this.#lists = NO_LISTS;
    return { at: Date.now(), stateDir: host.stateDir, host, ...this.#lists };
  }

  async #readLists(client: BrokerClient, host: HostStatus, query: SnapshotQuery): Promise<Lists> {
    const active = activeJobs(host);
    const [queue, opened, failures] = await Promise.all([
      readQueue(client, host, Math.min(MAX_WAITING, query.waiting)),
      active.some(({ from }) => from === 'gateway') ? readSessionStarts(client) : undefined,
      this.#readFailures(client, host),
    ]);
    // Track the ids already listed, so that each job appears only once. The replies above can name a job twice if it
    // runs several ops, or if its state changed between two of the requests.
    const seen = new Set<string>();
    const isQueued = ({ id, entry }: ActiveJob): boolean => !entry && queue.jobs.some((job) => job.id === id);
    const started = active.filter((job) => !isQueued(job));
    const running = takeUnseen(started, seen);
    const waiting = takeUnseen(queue.jobs, seen);
    const failed = takeUnseen(failures, seen);
    const id = query.selected;
    const [selected] = id === undefined || seen.has(withoutDashes(id)) ? [] : await findEntries(client, id);
    const shown = [...running.map((job) => job.entry ?? job), ...waiting, ...failed, ...(selected ? [selected] : [])];
    const formatId = await this.#readIds(client, host, shown);
    return {
      running: running.map((job) => runningRow(job, host, formatId, opened?.get(job.id))),
      waiting: waiting.map((job) => rowOf(job, host, formatId)),
      unlisted: queue.unlisted,
      failed: failed.map((job) => rowOf(job, host, formatId)),
      selected: selected && rowOf(selected, host, formatId),
    };
  }

  /**
   * Returns a function that shortens the shown jobs' ids without making them ambiguous. It is cached until the shown
   * ids change or a job is enqueued, because only a new job can make an id ambiguous.
   */
  async #readIds(client: BrokerClient, host: HostStatus, shown: readonly ShownJob[]): Promise<IdFormat> {
    const { generation, counters } = host.broker.stats ?? {};
    const version = JSON.stringify([generation, counters?.['enqueued'], shownIds(shown)]);
    if (version !== this.#ids.version) this.#ids = { version, format: await readUniqueIds(client, shown) };
    return this.#ids.format;
  }

  /**
   * Reads the recent failures. They come from the journal on disk, so they are cached until the broker's counters
   * change, for at most `FAILURES_FRESH_MS`.
   */
  async #readFailures(client: BrokerClient, host: HostStatus): Promise<readonly JobEntry[]> {
    const { generation, counters, journal } = host.broker.stats ?? {};
    const version = JSON.stringify([generation, counters, journal?.jobs, Math.floor(Date.now() / FAILURES_FRESH_MS)]);
    if (version !== this.#failures.version) {
      const since = Date.now() - FAILURES_WITHIN_MS;
      const { jobs } = await readHistory(client, { limit: MAX_FAILURES, since, failed: true });
      const failed = jobs.filter(({ state }) => state === 'failed');
      const runs = await readFailedRuns(client, since, MAX_FAILURES);
      const endOf = ({ endedAt }: JobEntry): number => (endedAt === null ? 0 : Date.parse(endedAt));
      const newest = [...failed, ...runs].sort((a, b) => endOf(b) - endOf(a));
      this.#failures = { version, jobs: newest.slice(0, MAX_FAILURES) };
    }
    return this.#failures.jobs;
  }
}

/** Returns the rows whose ids are not in `seen`, and adds those ids to it. */
function takeUnseen<Row extends ActiveJob>(rows: readonly Row[], seen: Set<string>): Row[] {
  const unseen: Row[] = [];
  for (const row of rows) {
    const id = withoutDashes(row.id);
    if (!seen.has(id)) unseen.push(row);
    seen.add(id);
  }
  return unseen;
}

async function readQueue(
  client: BrokerClient,
  host: HostStatus,
  limit: number,
): Promise<{ readonly jobs: readonly JobEntry[]; readonly unlisted: number }> {
  const total = waitingCount(host.broker);
  if (total === 0) return { jobs: [], unlisted: 0 };
  const { data } = await inspect(client, 'jobs', { state: 'waiting', limit, topLevel: true });
  const jobs = withCommandTitles(client, data)
    .filter((job) => wholeOf(job) === undefined)
    .map((job) => entryOf([job]));
  return { jobs, unlisted: Math.max(0, total - data.length) };
}

/**
 * Reads when each open session began, keyed by the gateway's job id. A gateway's job is timed from then, because its
 * running op has only the op's own start time.
 */
async function readSessionStarts(client: BrokerClient): Promise<Map<string | null, number | null>> {
  const { data } = await inspect(client, 'sessions', { state: 'open' });
  return new Map(
    data.map(fieldsOf).map(({ labels, opened_at }) => [textOf(fieldsOf(labels)['jobId']), numberOf(opened_at)]),
  );
}

function runningRow(job: ActiveJob, host: HostStatus, formatId: IdFormat, openedAt: number | null | undefined): JobRow {
  const row = job.entry
    ? rowOf({ ...job.entry, ...job }, host, formatId)
    : { ...baseRow(job, host, formatId), status: job.phase ?? '' };
  return { ...row, since: openedAt ?? row.since, holds: job.entry ? holdsOf(job.entry, host) : '' };
}

function rowOf(job: JobEntry, host: HostStatus, formatId: IdFormat): JobRow {
  const { state, createdAt, startedAt, endedAt, ops } = job;
  const { progress = null, suspendedMs = 0 } = ops.at(-1) ?? {};
  const step = state === 'running' ? stepText(job, formatId) : undefined;
  const since = state === 'waiting' ? createdAt : startedAt;
  return {
    ...baseRow(job, host, formatId),
    state,
    suspended: job.suspended === true,
    status: inert(statusOf(job, formatId)),
    step: step && inert(step),
    priority: job.endedAt === null ? (job.priority ?? 0) : 0,
    since: since === null ? null : Date.parse(since) + (state === 'running' ? suspendedMs : 0),
    endedAt: endedAt === null ? null : Date.parse(endedAt),
    progress: progress && { ...progress, stage: inertOrNull(progress.stage), detail: inertOrNull(progress.detail) },
  };
}

function statusOf(job: JobEntry, formatId: IdFormat): string {
  const { op, waiting } = job.ops.at(-1) ?? {};
  if (job.state === 'running') return op ? `running ${op}` : 'running';
  return waiting?.reason === 'paused' ? 'waiting for the pause to end' : resultText(job, formatId);
}

function baseRow(job: ActiveJob, { stateDir }: HostStatus, formatId: IdFormat): JobRow {
  return {
    id: job.id,
    shortId: plain(formatId(job)),
    from: job.from,
    name: inert(jobName(job, envNamesOf(stateDir, job.id))),
    state: 'running',
    status: '',
    since: null,
    endedAt: null,
    progress: null,
    holds: '',
    priority: 0,
  };
}

function holdsOf({ ops, runningStepIds = [] }: JobEntry, { resources, wholeHost }: HostStatus): string {
  const isHolder = ({ job_id }: { job_id: string }): boolean =>
    ops.some(({ id }) => id === job_id) || runningStepIds.includes(job_id);
  const held = resources.flatMap(({ name, holders }) =>
    holders.filter(isHolder).map(({ units = [], count }) => {
      if (units.length > 0) return `${name} ${[...new Set(units)].join(',')}`;
      return count === 1 ? name : `${name}=${count}`;
    }),
  );
  return inert([...(wholeHost.holders.some(isHolder) ? ['the whole host'] : []), ...new Set(held)].join(', '));
}

function inert(text: string): string {
  return cut(plain(text.slice(0, 4 * MAX_TEXT_CELLS)), MAX_TEXT_CELLS);
}

function inertOrNull(text: string | null): string | null {
  return text === null ? null : inert(text);
}
