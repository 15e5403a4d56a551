/** Lists, shows and cancels the jobs of a gateway, for `reelhost gateway jobs`. */

import { shellWord } from '@reelhost/protocol/internal';
import { ExitCode, usage } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { type ColorFlag, colorsFor, print, printJson, printNotice } from '../terminal/terminal.js';
import { type DetailedJob, type GatewayJob, jobLines, jobTable } from './job-text.js';
import { askGateway, type GatewayLocation } from './owner-access.js';
import { runnerKeyOf } from './runners.js';

/** Maps each filter flag to its query parameter in the API. */
const FILTERS = {
  state: 'state',
  name: 'name',
  find: 'find',
  runner: 'runner',
  execution: 'executionId',
  org: 'orgId',
  sender: 'sender',
  type: 'jobType',
  task: 'task',
} as const;

export interface GatewayJobsOptions extends GatewayLocation, Partial<Readonly<Record<keyof typeof FILTERS, string>>> {
  readonly limit?: number;
  readonly cursor?: string;
  readonly cancel?: boolean;
  readonly json?: boolean;
  readonly color: ColorFlag;
}

type Query = Record<string, string>;
/** `alsoCancelled` is present if the job has a key, by which the gateway cancels its other attempts. */
type Cancelled = Pick<GatewayJob, 'cancel'> & { readonly alsoCancelled?: readonly string[] };
type Page = { jobs: GatewayJob[]; next: string | null };

const DEFAULT_LIMIT = 50;
const MAX_PAGE_SIZE = 500;
const UUID_LENGTH = 36;
const LATER_ATTEMPTS = '; the cancel applies to its later attempts';

export async function gatewayJobs(id: string | undefined, options: GatewayJobsOptions): Promise<number> {
  if ((options.limit ?? 1) < 1) throw usage('--limit must be at least 1');
  const query = await queryOf(options);
  if (id !== undefined && Object.keys(query).length > 0) throw usage('give a job id or filters, not both');
  const job = id === undefined ? undefined : await readJob(id, options);
  if (options.cancel === true) await cancel(job === undefined ? await cancellable(query, options) : [job], options);
  else if (job === undefined) await list(query, options);
  else if (options.json === true) printJson({ schema: 'reelhost.gateway-job/1', ...job });
  else print(...jobLines(job));
  return ExitCode.done;
}

async function queryOf(options: GatewayJobsOptions): Promise<Query> {
  const query: Query = {};
  for (const [flag, parameter] of Object.entries(FILTERS)) {
    const value = options[flag as keyof typeof FILTERS];
    // Reject an empty filter, so that an unset shell variable does not select every job.
    if (value === '') throw usage(`--${flag} is empty`);
    if (value !== undefined) query[parameter] = flag === 'runner' ? await runnerKeyOf(value, options) : value;
  }
  return query;
}

async function list(query: Query, options: GatewayJobsOptions): Promise<void> {
  const { jobs, next } = await collect(query, options.limit ?? DEFAULT_LIMIT, options);
  if (options.json === true)
    return printJson({
      schema: 'reelhost.gateway-jobs/1',
      jobs,
      /** The `--cursor` for older jobs. Null at the end of the list. */
      next,
    });
  if (jobs.length === 0) return print('no job matches');
  const [head = '', ...lines] = jobTable(jobs);
  print(colorsFor(process.stdout, options.color).dim(head), ...lines);
  if (next !== null) printNotice(`for older jobs add: --cursor ${shellWord(next)}`);
}

async function collect(query: Query, limit: number, options: GatewayJobsOptions): Promise<Page> {
  const all: Page = { jobs: [], next: options.cursor ?? '' };
  while (all.next !== null && all.jobs.length < limit) {
    const size = String(Math.min(MAX_PAGE_SIZE, limit - all.jobs.length));
    const search = new URLSearchParams({ ...query, limit: size, cursor: all.next });
    const page = await askGateway<Page>(options, 'GET', `/jobs?${search}`);
    all.jobs.push(...page.jobs);
    all.next = page.next;
  }
  return all;
}

/** Reads a job by its id, or by the beginning of its id. If several ids begin alike, it reads the newest job. */
async function readJob(wanted: string, options: GatewayJobsOptions): Promise<DetailedJob> {
  if (!/^[0-9a-f-]{8,36}$/.test(wanted)) {
    throw usage(`"${wanted}" is not a job id or its first 8 characters; to search names, use --find`);
  }
  let id = wanted;
  for (let cursor: string | null = ''; id.length < UUID_LENGTH; ) {
    if (cursor === null) throw usage(`no job id begins with ${wanted}; see: reelhost gateway jobs`);
    const page = await collect({ find: wanted }, 1, { ...options, cursor });
    id = page.jobs.find((job) => job.id.startsWith(wanted))?.id ?? id;
    cursor = page.next;
  }
  return await askGateway<DetailedJob>(options, 'GET', `/jobs/${id}`);
}

async function cancellable(query: Query, options: GatewayJobsOptions): Promise<GatewayJob[]> {
  if (Object.keys(query).length === 0) throw usage('--cancel needs a job id or a filter, such as --state waiting');
  const { state = 'waiting,running' } = query;
  if (state.split(',').some((one) => one !== 'waiting' && one !== 'running')) {
    throw usage('only waiting and running jobs can be cancelled');
  }
  const { jobs } = await collect({ ...query, state }, options.limit ?? Number.POSITIVE_INFINITY, options);
  // Cancel the waiting jobs first, or they would take the slots that become free.
  return jobs.sort((a, b) => Number(b.state === 'Queued') - Number(a.state === 'Queued'));
}

async function cancel(jobs: readonly GatewayJob[], options: GatewayJobsOptions): Promise<void> {
  const ids = new Set<string>();
  for (const { id, finishedAt } of jobs) {
    const { cancel, alsoCancelled } = await askGateway<Cancelled>(options, 'DELETE', `/jobs/${id}?by=operator`);
    if (finishedAt === null && cancel !== null) ids.add(id);
    else printNotice(`${id} has already finished${alsoCancelled === undefined ? '' : LATER_ATTEMPTS}`);
    for (const other of alsoCancelled ?? []) ids.add(other);
  }
  const cancelled: string[] = [...ids];
  if (options.json === true)
    printJson({
      schema: 'reelhost.gateway-jobs-cancelled/1',
      /** The ids of the jobs. */
      cancelled,
    });
  else print(`cancelled ${count(cancelled.length, 'job')}`);
}
