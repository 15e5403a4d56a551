/** `reelhost jobs`: what ran, what failed, and why. */
import type { BriefClient } from '@reelhost/sdk/brief-client';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { PathOptions } from '../host/paths.js';
import { count, formatDuration, formatMoment } from '../terminal/amounts.js';
import { progressText } from '../terminal/progress-text.js';
import { cut, table } from '../terminal/table.js';
import { type ColorFlag, type Colors, colorsFor, print, printJson } from '../terminal/terminal.js';
import { withBroker } from './broker-access.js';
import {
  findEntries,
  type JobEntry,
  type JobState,
  type OpEntry,
  readHistory,
  readLog,
  readNotices,
} from './history.js';

/** Jobs that are shown when nobody asks for a number; with `--since` all of that time. */
const SHOWN = 20;
const SHOWN_SINCE = 500;
/** Characters of an id that are shown and suffice. */
const ID_SHOWN = 8;
const NO_HOST = 'No host runs now. What waits goes on with your next "reelhost run", or with: reelhost up';
/** Where a terminal does not tell its width. */
const COLUMNS = 80;

/** The options of `jobs`. */
export interface JobsOptions extends PathOptions {
  readonly since?: Date;
  readonly limit?: number;
  readonly failed?: boolean;
  readonly log?: boolean;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

/** Lists the newest jobs, or shows one. */
export async function jobs(id: string | undefined, options: JobsOptions): Promise<number> {
  return withBroker(options, (client, { runs }) =>
    id === undefined ? list(client, options, runs) : show(client, id, options, runs),
  );
}

async function list(client: BriefClient, options: JobsOptions, hostRuns: boolean): Promise<number> {
  const { since, failed, json } = options;
  if (options.log === true) throw new CommandError(ExitCode.usage, 'name the job: reelhost jobs ID --log');
  const limit = options.limit ?? (since === undefined ? SHOWN : SHOWN_SINCE);
  const history = await readHistory(client, { limit, since: since?.getTime(), failed });
  const { isCut } = history;
  const found = hostRuns ? history.jobs : history.jobs.map(interrupted);
  if (json === true) {
    printJson({ schema: 'reelhost.jobs/1', jobs: found, more: isCut });
    return ExitCode.done;
  }
  const [first] = found;
  if (first === undefined) {
    const when = since === undefined ? 'yet' : `since ${formatMoment(since)}`;
    print(failed === true ? `no job has failed ${when}` : `no job has run ${when}`);
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const rows = found.map((job) => [formatMoment(new Date(job.createdAt)), shortId(job), job.what, tookText(job)]);
  const lines = table(['when', 'job', 'what', 'took'], rows).map((line, at) => {
    const job = found[at - 1];
    return job === undefined ? colors.dim(`${line}result`) : withResult(line, job, resultText(job), colors);
  });
  print(...lines);
  const next = isCut
    ? `Older ones: reelhost jobs --limit ${limit * 5}`
    : `More on one: reelhost jobs ${shortId(first)}`;
  print('', `${summary(found)}.  ${colors.dim(next)}`);
  if (found.some(({ state }) => state === 'waiting') && !hostRuns) print(NO_HOST);
  return ExitCode.done;
}

/** Without a host nothing runs, although the journal says so. */
function interrupted(job: JobEntry): JobEntry {
  const stopped = <T extends JobEntry | OpEntry>(entry: T): T =>
    entry.state === 'running' ? { ...entry, state: 'waiting' } : entry;
  return { ...stopped(job), ops: job.ops.map(stopped) };
}

async function show(client: BriefClient, id: string, options: JobsOptions, hostRuns: boolean): Promise<number> {
  const known = await one(client, id);
  const job = hostRuns ? known : interrupted(known);
  const notices = await readNotices(client, job);
  const logs = options.log === true ? await Promise.all(job.ops.map((op) => readLog(client, op.id))) : [];
  if (options.json === true) {
    const ops = options.log === true ? job.ops.map((op, at) => ({ ...op, log: logs[at] ?? null })) : job.ops;
    printJson({ schema: 'reelhost.job/1', ...job, ops, notices });
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const from = job.from === 'gateway' ? ', for the gateway' : '';
  const took = tookText(job);
  print(`${colors.bold(job.what)}${from}`, `job ${job.id}`);
  print(`began ${formatMoment(new Date(job.createdAt))}${took === '' ? '' : `, took ${took}`}`);
  print(`${paint(job.state, colors)(job.state)}${job.reason === null ? '' : `: ${job.reason}`}`);
  for (const { message } of notices) print(`note: ${message}`);
  if (job.ops.length > 1) {
    const rows = job.ops.map((op) => [new Date(op.createdAt).toTimeString().slice(0, 8), op.op ?? '?', tookText(op)]);
    const lines = table(['when', 'op', 'took'], rows);
    print('', colors.dim(`${lines[0]}result`));
    for (const [at, op] of job.ops.entries()) {
      print(withResult(lines[at + 1] ?? '', op, op.reason === null ? op.state : `${op.state}: ${op.reason}`, colors));
    }
  }
  if (job.state === 'waiting' && !hostRuns) print(NO_HOST);
  if (options.log !== true) {
    if (job.state === 'failed') print('', colors.dim(`Its log: reelhost jobs ${shortId(job)} --log`));
    return ExitCode.done;
  }
  for (const [at, op] of job.ops.entries()) {
    const log = logs[at] ?? null;
    if (log !== null) print('', colors.bold(`log of ${op.op ?? 'the job'}`), ...log.trimEnd().split(/\r\n|[\r\n]/));
  }
  if (logs.every((log) => log === null)) print('', 'no program of it has left a log');
  return ExitCode.done;
}

/** The job whose id begins so. @throws CommandError usage for none or several */
export async function one(client: BriefClient, id: string): Promise<JobEntry> {
  if (!/^[A-Za-z0-9][\w.-]{3,127}$/.test(id)) {
    throw new CommandError(ExitCode.usage, `"${id}" is no id of a job; give at least 4 characters of it`);
  }
  const found = await findEntries(client, id);
  const [job] = found;
  if (job === undefined) {
    throw new CommandError(ExitCode.usage, `no job here begins with ${id}; see: reelhost jobs`);
  }
  if (found.length === 1) return job;
  const ids = found.map((each) => each.id).join('\n  ');
  throw new CommandError(ExitCode.usage, `several jobs begin with ${id}; give more characters:\n  ${ids}`);
}

/** What a person needs to type of its id. */
export function shortId(job: JobEntry): string {
  return job.id.slice(0, ID_SHOWN);
}

/** Without the time that it waited for others. */
function tookText({ createdAt, startedAt, endedAt }: JobEntry | OpEntry): string {
  return endedAt === null ? '' : formatDuration(Date.parse(endedAt) - Date.parse(startedAt ?? createdAt));
}

function resultText({ state, reason, ops, failedOps }: JobEntry): string {
  const progress = ops.at(-1)?.progress ?? null;
  if (state === 'running' && progress !== null) return `running: ${progressText(progress)}`;
  if (ops.length === 1) return reason === null ? state : `${state}: ${reason}`;
  const failures = failedOps === 0 ? '' : `, ${failedOps} of ${count(ops.length, 'op')} failed: ${reason ?? ''}`;
  return `${state === 'failed' ? 'ended' : state}${failures}`;
}

function summary(found: readonly JobEntry[]): string {
  const states: readonly JobState[] = ['running', 'waiting', 'done', 'failed', 'cancelled'];
  const parts = states.flatMap((state) => {
    const number = found.filter((job) => job.state === state).length;
    return number === 0 ? [] : [`${number} ${state}`];
  });
  return `${count(found.length, 'job')}: ${parts.join(', ')}`;
}

/** The result takes what is left of the line. Without a terminal it is whole. */
function withResult(line: string, { state }: { readonly state: JobState }, result: string, colors: Colors): string {
  const room = process.stdout.isTTY ? (process.stdout.columns || COLUMNS) - line.length : Number.POSITIVE_INFINITY;
  return `${line}${paint(state, colors)(cut(result.replace(/\s+/g, ' '), Math.max(room, ID_SHOWN)))}`;
}

function paint(state: JobState, colors: Colors): (text: string) => string {
  if (state === 'failed') return colors.red;
  return state === 'done' ? colors.green : colors.yellow;
}
