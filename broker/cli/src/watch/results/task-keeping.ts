/**
 * Sees to it that the earlier results of a watched task are kept. See docs/reference/schedules-and-watches.md, Kept
 * results.
 *
 * The watch writes an order for each job. An executor that declares `keepsResults` carries it out when the job starts,
 * and so also keeps a correction that is made while the job is queued. For any other executor, the watch makes the
 * copies before it submits the job, and settles them afterwards.
 */
import { statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { isSameFile } from '@reelhost/chunked/internal';
import { keptParentOf } from '@reelhost/daemon/fs/kept-folder';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { JobCopies } from '@reelhost/daemon/kept/job-copies';
import { fewNames, keptResultsText } from '@reelhost/daemon/kept/kept-copies';
import { afterUnrecordedJob } from '@reelhost/daemon/kept/origins';
import { sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { copyBeforeJob } from '@reelhost/daemon/kept/task-copies';
import { copiesOf, settleCopies } from '@reelhost/daemon/kept/task-settling';
import { type KeepOrder, type KeepReport, WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../../client/connect/connection.js';
import { findEntries } from '../../client/jobs/history.js';
import { type Memo, stateError, type WatchMemory } from '../records/memory.js';
import type { OutNames } from '../records/out-names.js';
import type { Setup } from '../setup.js';

type Attempt = Omit<Memo, 'state'>;

/** If the watch learns of a job's end later than this, somebody may have edited its results meanwhile. */
const PROMPT_MS = 500;

export class TaskKeeping {
  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly outNames: OutNames | undefined,
    private readonly stateDir: string,
  ) {}

  /**
   * Writes the job's order, unless the job exists or has nothing to keep. Call it before the job is recorded.
   * @returns the order if the watch must carry it out with {@link copy}
   * @throws UnrecordedJobError
   */
  async order(client: BrokerClient, next: Attempt, id: string, outName: string): Promise<KeepOrder | undefined> {
    const { folder, out, options } = this.setup;
    const job = new WatchedJob(this.stateDir, id);
    const { name, results, inherited, madeDuring } = next;
    const path = join(out, outName);
    const parent = this.outNames === undefined ? out : await keptParentOf(out, dirname(path));
    const reserveBytes = client.terms.hostReserveBytes;
    const order: KeepOrder = {
      out: this.outNames && { folder: parent, name: relative(parent, path), others: this.outNames.longerThan(outName) },
      known: { results, inherited, madeDuring },
      hasLeft: next.displaces === true,
      keepsNothing: options.backup === false,
      input: this.#mayBeEdited(next) ? { folder, name } : undefined,
      reserveBytes,
    };
    // A host whose disk is full refuses the job, so its executor would not get to sweep.
    await sweepSpares(this.stateDir, { reserveBytes });
    if (order.out === undefined && order.input === undefined && !order.keepsNothing) return undefined;
    // An earlier or a second watch may have submitted the job, which may have overwritten the old results by now.
    if ((await findEntries(client, id)).length > 0) return undefined;
    try {
      job.writeOrder(order);
    } catch (cause) {
      throw stateError(this.stateDir, 'write', cause);
    }
    return (await this.#isCarriedOut(client)) ? undefined : order;
  }

  /** @throws if a lasting copy fails */
  copy(id: string, order: KeepOrder): Promise<void> {
    return copyBeforeJob(new WatchedJob(this.stateDir, id), order);
  }

  /**
   * Settles the copies of a job that has ended, unless its executor has, and reports those that stay.
   * @returns `memo` with what is now known about its results, and the path of its input's copy
   */
  async collect(client: BrokerClient, memo: Attempt, id: string): Promise<{ memo: Attempt; inputCopy?: string }> {
    const job = new WatchedJob(this.stateDir, id);
    const order = readIfPossible(job);
    if (order !== undefined && job.readReport()?.before !== undefined) await settle(client, job, order);
    const report = job.readReport();
    if (report !== undefined) this.#report(memo.name, job, report, order);
    const known = report?.known ?? this.#knownWithoutReport(memo, order);
    const { results, inherited, madeDuring } = report?.before === undefined ? known : afterUnrecordedJob(known);
    return {
      memo: { ...memo, results, inherited, madeDuring },
      ...(report?.inputCopy && { inputCopy: report.inputCopy }),
    };
  }

  #knownWithoutReport(memo: Attempt, order: KeepOrder | undefined): KeepOrder['known'] {
    if (memo.displaces === true && order !== undefined) return { results: memo.results, inherited: memo.results };
    // A second watch may have stored the outcome, and removed the job's files.
    try {
      const stored = order === undefined && this.outNames !== undefined ? this.memory.readStored(memo.name) : undefined;
      return stored?.state === 'done' ? stored : memo;
    } catch {
      return memo;
    }
  }

  #report(file: string, job: WatchedJob, report: KeepReport, order: KeepOrder | undefined): void {
    const places = new JobCopies(job, order?.out?.folder ?? '');
    const unsettled = copiesOf(report.before?.files ?? []).map((copy) => places.pathOf(copy).toString());
    const [kept, uncopied = []] = [[...report.kept, ...unsettled], report.uncopied];
    const warn = (message: string): void =>
      this.setup.reporter.report({ event: 'warning', file, job: job.id, message });
    if (kept.length > 0) warn(keptResultsText(kept));
    if (uncopied.length > 0)
      warn(`the job has changed ${fewNames(uncopied)}, which could not be read, or did not fit into 64 MiB of copies`);
    if (report.before === undefined && kept.length + uncopied.length > 0)
      job.writeReport({ ...report, kept: [], uncopied: [] });
  }

  /** Whether the file has changed during its last job, or while no watch followed that job. */
  #mayBeEdited({ name, identity }: Attempt): boolean {
    const last = this.memory.of(name);
    return last?.edit?.identity === identity || (last?.state === 'again' && last.identity !== identity);
  }

  /** An executor finds the order only in its own user's state directory. */
  async #isCarriedOut(client: BrokerClient): Promise<boolean> {
    const theirs = stateDirOf(client.terms);
    if (theirs === undefined || !isSameFile(theirs, this.stateDir) || statSync(theirs).uid !== process.getuid?.())
      return false;
    const { data } = await inspect(client, 'runtimes');
    const declared = data.flatMap(({ tasks }) => tasks[this.setup.options.task ?? ''] ?? []);
    return declared.length > 0 && declared.every(({ attributes }) => attributes['keepsResults'] === true);
  }
}

async function settle(client: BrokerClient, job: WatchedJob, order: KeepOrder): Promise<void> {
  const ended = (await inspect(client, 'job', { id: job.id }).catch(() => undefined))?.data;
  // The program of a cancelled or timed-out job may still be writing, so its copies stay.
  if (ended?.state === 'cancelled' || ended?.error?.type === 'timeout') return;
  const endedAt = ended?.completed_at ?? 0;
  // An end before this watch's start is always late, because a script can correct a result and start a watch at once.
  const isLate = Date.now() - endedAt > PROMPT_MS || endedAt < performance.timeOrigin;
  await settleCopies(job, order, { hasFailed: ended?.state !== 'completed', endedAt: isLate ? endedAt : undefined });
}

function readIfPossible(job: WatchedJob): KeepOrder | undefined {
  try {
    return job.readOrder();
  } catch {
    // The copies stay unsettled, which loses nothing.
    return undefined;
  }
}
