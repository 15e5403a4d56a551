/** Builds what one viewer of the dashboard sees: the fleet's status, with Find applied to the texts that each row shows. */
import {
  type Failure,
  type Fleet,
  type Machine,
  type Part,
  type Question,
  type Revoked,
  type Snapshot,
  type TaskQueueRow,
  viewOf,
  type Work,
} from './fleet.js';
import { runnerIdOf } from './routing.js';
import { doing, isOnTrial, quarantinedTasksOf, runnerStateOf } from './row-words.js';
import { hasWords, type Searched, searchedOfJob, wordsOf } from './search.js';

/** A sender, with the numbers of its jobs that are queued (`waiting`) or assigned to a runner (`held`). */
export interface SenderRow {
  readonly id: string;
  readonly name: string;
  readonly orgId: string;
  readonly state: 'active' | 'invited' | 'invitation expired' | 'revoked';
  /** When the sender last made a request, to within a few seconds, or null if that is unknown. */
  readonly seenAt: string | null;
  readonly revokedAt: string | null;
  readonly waiting: number;
  readonly held: number;
}

export interface Dashboard extends Fleet {
  readonly senders: Part<SenderRow>;
  /** The number of `online` runners that are on trial. Like `counts`, it ignores Find. */
  readonly onTrial: number;
  /** The number of the other `online` runners that are quarantined for a task. It ignores Find too. */
  readonly quarantinedForTask: number;
  /** The number of waiting jobs in all rows of `taskQueue` that match Find. */
  readonly queuedJobs: number;
}

export function dashboardOf(snapshot: Snapshot, allSenders: readonly SenderRow[], { find, most }: Question): Dashboard {
  const words = wordsOf(find);
  const matching = <T>(rows: readonly T[], searched: (row: T) => Searched): readonly T[] =>
    words.length === 0 ? rows : rows.filter((row) => hasWords(searched(row), words));
  const found: Snapshot = {
    queue: matching(snapshot.queue, ofQueueRow),
    taskQueue: matching(snapshot.taskQueue, ofQueueRow),
    machines: matching(snapshot.machines, ofRunner),
    revoked: matching(snapshot.revoked, ofRevoked),
    work: matching(snapshot.work, ofWork),
    failures: matching(snapshot.failures, ofFailure),
  };
  const senders = matching(allSenders, ofSender);
  const online = snapshot.machines.filter((machine) => machine.state === 'online' && !isOnTrial(machine));
  return {
    ...viewOf(found, { find: '', most }),
    counts: viewOf(snapshot, { find: '', most: 0 }).counts,
    senders: { total: senders.length, list: senders.slice(0, most) },
    onTrial: snapshot.machines.filter(isOnTrial).length,
    quarantinedForTask: online.filter((machine) => quarantinedTasksOf(machine).length > 0).length,
    queuedJobs: found.taskQueue.reduce((sum, { waiting }) => sum + waiting, 0),
  };
}

function ofQueueRow({ task, jobType, waiting, unservedWhy }: TaskQueueRow): Searched {
  return { texts: [task ?? jobType, waiting > 0 ? 'waiting' : null, unservedWhy] };
}

function ofRunner(machine: Machine): Searched {
  const { key, name, orgId, labels, version, ffmpegVersion, causes, tasks } = machine;
  const quarantines = [machine, ...tasks].flatMap(({ quarantine }) => quarantine ?? []);
  return {
    texts: [
      name,
      orgId ?? 'pool',
      version,
      ffmpegVersion && ffmpegVersion !== 'none' ? `ffmpeg ${ffmpegVersion}` : null,
      runnerStateOf(machine),
      ...labels,
      ...tasks.map((task) => task.name),
      ...causes.flatMap(({ text, note }) => [text, note]),
      ...quarantines.flatMap(({ code, message }) => [code, message]),
    ],
    ids: [runnerIdOf(key)],
  };
}

function ofRevoked({ key, name, orgId, state }: Revoked): Searched {
  return { texts: [name, orgId, state], ids: [runnerIdOf(key)] };
}

function ofSender({ id, name, orgId, state }: SenderRow): Searched {
  return { texts: [name, orgId, state], ids: [id] };
}

function ofWork(work: Work): Searched {
  return searchedOfJob(work.jobId, work, [work.machine, 'running', doing(work)]);
}

function ofFailure(failure: Failure): Searched {
  const { jobId, machine, op, code, message } = failure;
  return searchedOfJob(jobId, failure, [machine, 'failed', op, code, message]);
}
