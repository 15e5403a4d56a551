/** Formats the jobs of a gateway for a terminal. */
import { formatMoment } from '../terminal/amounts.js';
import { cut, table } from '../terminal/table.js';

interface Problem {
  readonly op?: string | null;
  readonly code: string;
  readonly message: string;
}

export interface GatewayJob extends Readonly<Record<string, unknown>> {
  readonly id: string;
  readonly name: string | null;
  /** The name of its sender. Absent for a job of the operator. */
  readonly sender?: string;
  /** `Queued`, `Assigned`, `Running`, `Succeeded`, `Failed`, `Expired` or `Cancelled`. */
  readonly state: string;
  readonly jobType: string;
  /** The offered task that it runs, or null. */
  readonly task: string | null;
  /** The engine client's id of the work that the job belongs to. */
  readonly executionId: string;
  /** The name of the job's runner. Null if no runner has taken the job. */
  readonly runnerName: string | null;
  readonly createdAt: string;
  /** Null until it has started. */
  readonly startedAt: string | null;
  /** Null until it has ended. */
  readonly finishedAt: string | null;
  /** The request to end the job, or null if there was none. */
  readonly cancel: {
    /** `cancelled`, `failed`, `abandoned`, `execution_ended`, `session_timeout`, `idle_timeout` or `sender_revoked`. */
    readonly why: string;
    /** `operator`, `sender` or `timeout`. Absent if the caller did not say who cancels. */
    readonly by?: string;
  } | null;
  readonly error: Problem | null;
  /** Why the job is still queued. Null if it is not. */
  readonly waiting: { readonly message: string } | null;
  /** Whether a newer job is another attempt at its work. */
  readonly hasLaterAttempt: boolean;
  /** Whether the newest attempt is on another runner. A gateway of 0.16.0 does not say. */
  readonly hasGoneElsewhere?: boolean;
}

export interface DetailedJob extends GatewayJob {
  /** What a runner must have to take the job. */
  readonly requires: object;
  readonly failures: readonly (Problem & { readonly log: string | null })[];
}

const HANDED_BACK = 'handed_back';
const MAX_NAME_WIDTH = 40;
const MAX_REASON_WIDTH = 120;

/** Returns the headings, and then one line for each job. The sender column appears only if a job has a sender. */
export function jobTable(jobs: readonly GatewayJob[]): string[] {
  const hasSenders = jobs.some(({ sender }) => sender !== undefined);
  const rows = jobs.map((job) => [
    job.id.slice(0, 8),
    cut(job.name ?? job.executionId, MAX_NAME_WIDTH),
    ...(hasSenders ? [cut(job.sender ?? '', MAX_NAME_WIDTH)] : []),
    stateOf(job),
    when(job.createdAt),
    cut(job.runnerName ?? '', MAX_NAME_WIDTH),
    reasonOf(job),
  ]);
  const heads = ['job', 'name', ...(hasSenders ? ['sender'] : []), 'state', 'created', 'runner', 'reason'];
  return table(heads, rows, MAX_REASON_WIDTH).map((line) => line.trimEnd());
}

export function jobLines(job: DetailedJob): string[] {
  const facts = {
    job: job.id,
    name: job.name,
    sender: job.sender,
    state: stateOf(job),
    reason: reasonOf(job),
    ...(job.task == null ? { type: job.jobType } : { task: job.task }),
    execution: job.executionId,
    requires: Object.keys(job.requires).length === 0 ? '' : JSON.stringify(job.requires),
    runner: job.runnerName,
    created: when(job.createdAt),
    started: when(job.startedAt),
    finished: when(job.finishedAt),
  };
  const lines = Object.entries(facts).flatMap(([term, text]) => (text ? `${term.padEnd(11)}${text}` : []));
  for (const failure of job.failures.filter(({ code }) => code !== HANDED_BACK)) {
    const log = failure.log?.trimEnd().split('\n') ?? [];
    lines.push('', problemText(failure), ...log.map((line) => `  ${line}`));
  }
  return lines;
}

function stateOf({ state, cancel, finishedAt, error }: GatewayJob): string {
  if (error?.code === HANDED_BACK) return 'handed back';
  if (cancel !== null && finishedAt === null) return 'stopping';
  return state === 'Queued' ? 'waiting' : state === 'Assigned' ? 'starting' : state.toLowerCase();
}

function reasonOf(job: GatewayJob): string {
  // The note comes first, because a list cuts long reasons.
  const sequel = job.hasGoneElsewhere === true ? 'gone on elsewhere' : 'has a later attempt';
  return [job.hasLaterAttempt && sequel, causeOf(job)].filter(Boolean).join('; ');
}

function causeOf({ error, waiting, cancel }: GatewayJob): string {
  if (cancel?.by !== undefined) return cancel.by === 'timeout' ? 'for a timeout' : `by the ${cancel.by}`;
  if (error !== null) return error.code === HANDED_BACK ? error.message : problemText(error);
  return waiting?.message ?? (cancel?.why === 'cancelled' ? '' : (cancel?.why ?? ''));
}

function problemText({ op, code, message }: Problem): string {
  return `${op ?? ''} ${code}: ${message}`.trim();
}

function when(time: string | null): string {
  return time === null ? '' : formatMoment(new Date(time));
}
