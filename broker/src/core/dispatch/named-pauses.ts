/**
 * Applies the pauses of tasks, executors and queues to jobs. docs/reference/pauses.md, Named pauses.
 *
 * A pause lets the running jobs of its own target finish, with their steps, their parts and the jobs that they wait
 * for. It makes no exception for any other running job, or a busy script could use a paused executor for ever.
 */
import { type PauseTarget, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { wholeOfQueue } from '@reelhost/protocol';
import { isRemoteWork, type StatsView } from '@reelhost/protocol/internal';
import { executionOf } from '../jobs/executions.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { activeWaitersOf, awaitedJobs, enclosingRuns, isQueued, withEnclosingRuns } from '../sharing/nested-waits.js';
import { isExecutorPaused } from '../sharing/paused-executors.js';
import { serversOf } from '../sharing/servers.js';
import type { Core } from '../state.js';
import { runsBehind } from '../steps/deadlock.js';
import { ancestorsOf } from '../steps/lending.js';

/** The pauses that keep a job from starting on this executor. Without one, only those of its task and queue count. */
export function pausesOn(core: Core, job: Job, peer: Peer | null): readonly PauseTarget[] {
  if (core.pauses.length === 0) return core.pauses;
  const applying = core.pauses.filter((pause) => covers(pause, job, peer?.name));
  if (applying.length === 0) return applying;
  const { task, queue, sessionId } = job.definition;
  if (!isRemoteWork(task, queue, sessionId)) {
    const outer = runsThatNeed(core, job);
    return applying.filter((pause) => !outer.some((run) => covers(pause, run.job, run.terms.name)));
  }
  // A session or a benchmark that the host has accepted must finish. It avoids a paused executor only if it can.
  const isPinned = (core.sessions.get(sessionId ?? '')?.runtimeId ?? null) !== null;
  const hasOther = !isPinned && serversOf(core, job).some(({ name }) => !isExecutorPaused(core, name));
  return hasOther ? applying.filter(({ kind }) => kind === 'executor') : [];
}

function covers(pause: PauseTarget, { definition }: Job, executor: string | null | undefined): boolean {
  return pause.kind === 'executor' ? pausesExecutor(pause, executor) : definition[pause.kind] === pause.name;
}

/** Another user's job is not treated as a part, because that user could submit to any job's queue of parts. */
function wholeOf(core: Core, { foreign, definition }: Job): Job | undefined {
  return foreign === 'submitted' ? undefined : core.jobs.get(wholeOfQueue(definition.queue) ?? '');
}

/** The executions that cannot end without `job`, directly or not. A wait with `passive_wait` does not count. */
function runsThatNeed(core: Core, job: Job): Execution[] {
  const runs: Execution[] = [];
  const jobs = new Set([job]);
  for (const each of jobs) {
    const whole = wholeOf(core, each);
    const ofWhole = whole === undefined ? null : executionOf(core, whole);
    for (const run of [...ancestorsOf(core, each), ...activeWaitersOf(core, each), ...(ofWhole ? [ofWhole] : [])]) {
      runs.push(run);
      jobs.add(run.job);
    }
  }
  return runs;
}

/** The pauses because of which no executor may start a job. */
function holdingPauses(core: Core, job: Job): readonly PauseTarget[] {
  const byServer = serversOf(core, job).map((peer) => pausesOn(core, job, peer));
  if (byServer.length === 0) return pausesOn(core, job, null);
  return byServer.every((pauses) => pauses.length > 0) ? byServer.flat() : [];
}

/** The executions that cannot end before one of these pauses does, because they wait for a job that it holds back. */
export function runsBehindPauses(core: Core, pauses: readonly PauseTarget[] = core.pauses): ReadonlySet<Execution> {
  if (pauses.length === 0) return new Set();
  const steps = [...core.executions.values()].flatMap(({ job }) => [...(job.steps ?? [])]);
  const isHeld = (job: Job): boolean => isQueued(job) && holdingPauses(core, job).some((each) => pauses.includes(each));
  const waiters = [...steps, ...awaitedJobs(core)].filter(isHeld).flatMap((job) => enclosingRuns(core, job));
  return runsBehind(core, [...withEnclosingRuns(core, waiters)]);
}

/** Describes each pause for `inspect`. `resting` are the executions that wait for the end of any pause. */
export function pausesView(core: Core, resting: ReadonlySet<Execution>): NonNullable<StatsView['pauses']> {
  const rootOf = (job: Job): string => {
    const { id, step } = job.step === null ? (wholeOf(core, job) ?? job) : job;
    return step?.root ?? id;
  };
  // A coordinator makes no progress during the host's pause, which holds its parts back.
  const working = [...core.executions.values()].filter(
    (run) => !resting.has(run) && !(core.isPaused && core.coordinators.has(run)),
  );
  const starting = [...core.lanes.reserved].filter(([job]) => job.isReserved);
  const stopping = [...core.holds.values()].flatMap(({ isLeftover, jobId, run }) => {
    const job = isLeftover ? (core.jobs.get(jobId) ?? core.recent.get(jobId)) : undefined;
    return job === undefined ? [] : { job, terms: run.terms };
  });
  return core.pauses.map((pause) => {
    const isCovered = ({ job, terms }: Pick<Execution, 'job' | 'terms'>): boolean => covers(pause, job, terms.name);
    const running = [
      ...working.filter((run) => [run, ...ancestorsOf(core, run.job)].some(isCovered)).map(({ job }) => job),
      ...starting.filter(([job, { name }]) => covers(pause, job, name)).map(([job]) => job),
      ...stopping.filter(isCovered).map(({ job }) => job),
    ];
    // The op of an offered task is no script: it hands its job back instead of waiting.
    const held = [...runsBehindPauses(core, [pause])].filter(({ session }) => session === null);
    const { kind, name } = pause;
    return { kind, name, running: [...new Set(running.map(rootOf))], scripts: held.map(({ job }) => job.id) };
  });
}
