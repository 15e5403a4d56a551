/** Implements `reelhost stop`, which ends `reelhost up` as Ctrl-C does, and says what becomes of the running jobs. */
import { setTimeout as wait } from 'node:timers/promises';
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { type HeldJob, rereadGate } from '../client/health/broker-status.js';
import {
  awaitedJobs,
  mayEndWithScript,
  type Patience,
  type PatienceFlags,
  patienceOf,
} from '../client/host/patience.js';
import { askToStop } from '../client/host/requests.js';
import type { JobEntry } from '../client/jobs/history.js';
import { endedNow, failedRunLines, withSuspendLimits } from '../client/jobs/interruption-effects.js';
import { shortId } from '../client/jobs/job-ids.js';
import { readBridgeStatus, readRemoteJobs } from '../client/state-dir/bridge-status.js';
import { isUpAlive, isUpStopping, readUpStatus, signalUp, type UpStatus } from '../client/state-dir/status-file.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count, formatDuration } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { runningUp } from './running-up.js';
import { unfinishedLines } from './stop-outcome.js';
import { askWhatRuns, outageLines, toStartLines } from './work-left.js';

const POLL_MS = 100;
/** How long to wait for `up` to show in its status that it is stopping, or to exit once it has stopped. */
const HEARD_WITHIN_MS = 5_000;
const JOBS_UNKNOWN = 'its broker does not answer, so it is not known yet which jobs it finishes first';
const CANNOT_DRAIN = 'this host is too old for --drain, so it stops as it does at Ctrl-C';
const KEEPS_STEPS = 'steps that are done by then do not run again';
const CONTINUES = 'suspended jobs continue for this; "reelhost stop --now" ends them at once';

/** The options of `stop`. */
export interface StopOptions extends PathOptions, PatienceFlags {
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** Requests the host's stop. With `wait` it returns only when the host has exited. */
export async function stop(options: StopOptions): Promise<number> {
  const { stateDir, socket, up } = await runningUp(options);
  const beganAt = Date.now();
  const patience = patienceOf(options);
  const [remote, local] = await Promise.all([readRemoteJobs(stateDir), localJobs({ stateDir, socket }, up, patience)]);
  const { awaited, limited, toStart = 0 }: LocalJobs = local ?? { awaited: 0, limited: 0 };
  const jobs = remote.length + awaited;
  const continues = awaited + limited + withSuspendLimits(remote).length > 0 && readGate(stateDir).holdsRunning;
  const request = patience === 'all' ? ({ type: 'drain' } as const) : ({ type: 'stop', by: 'reelhost stop' } as const);
  if (patience === 'all' && up.stopping === undefined) printNotice(CANNOT_DRAIN);
  let wasStopping = isUpStopping(readUpStatus(stateDir));
  if (patience !== 'none') wasStopping = !(await askToStop(stateDir, up, request));
  else if (!wasStopping) signalUp(up, 'SIGINT');
  const until = Date.now() + HEARD_WITHIN_MS;
  while (isUpAlive(up) && !isUpStopping(readUpStatus(stateDir)) && Date.now() < until) await wait(POLL_MS);
  if (isUpAlive(up) && !isUpStopping(readUpStatus(stateDir)))
    printNotice(`reelhost up (process ${up.pid}) has not confirmed the stop yet; the request stays pending`);
  if (patience === 'none') await force(stateDir, up, until);
  // Make the broker read the policy that `up` has written for the stop, because it starts queued jobs until then.
  else if (local !== null) await rereadGate(socket);
  if (options.json !== true) {
    if (patience === 'none') print('reelhost is stopping');
    else if (wasStopping) print('reelhost is already stopping; "reelhost stop --now" waits for no job');
    else print(...announcement(jobs, local));
    if (limited > 0 && local?.hasSteps === true && !wasStopping) print(KEEPS_STEPS);
    if (local === null) print(JOBS_UNKNOWN);
    if (continues && patience !== 'none') print(CONTINUES);
    print(...(patience === 'none' ? consequenceLines(remote) : await deadlineLines(stateDir, until)));
  }
  for (const line of local?.outages ?? []) printNotice(line);
  if (options.wait === true) while (isUpAlive(up)) await wait(POLL_MS);
  if (options.json === true)
    printJson({
      schema: 'reelhost.stop/1',
      /** The process of `reelhost up`. */
      pid: up.pid,
      /** False while the host is still stopping. */
      stopped: !isUpAlive(up),
      /** How many jobs an orderly stop had to wait for when the command began. */
      jobs,
      ...(toStart > 0 && {
        /** Queued jobs that may still start as part of a running script, if any. */
        toStart,
      }),
      ...(local === null && {
        /** The broker did not answer, so `jobs` lacks the local ones. */
        jobsUnknown: true,
      }),
      ...(patience === 'none' && endedNow(remote)),
    });
  else if (options.wait === true) print(`stopped after ${formatDuration(Date.now() - beganAt)}`);
  if (options.wait === true)
    for (const line of await unfinishedLines({ stateDir, socket }, local?.outerIds ?? [])) printNotice(line);
  return ExitCode.done;
}

/**
 * Forces a stop with SIGTERM. If the status file is gone or is another host's, `up` first gets until `exitBy` to exit by
 * itself. A host of 0.16.0 that has stopped removes that file and no longer catches signals, so SIGTERM would kill it.
 */
async function force(stateDir: string, up: UpStatus, exitBy: number): Promise<void> {
  while (isUpAlive(up) && readUpStatus(stateDir)?.pid !== up.pid && Date.now() < exitBy) await wait(POLL_MS);
  signalUp(up, 'SIGTERM');
}

/** Counts the local jobs that the stop waits for (`awaited`), and those that get only `stop_sec` to end (`limited`). */
interface LocalJobs {
  readonly awaited: number;
  readonly limited: number;
  /** How many of the awaited jobs may be cancelled, because the stop may interrupt the script that waits for them. */
  readonly cancellable?: number;
  /**
   * How many of the jobs that the stop waits for are scripts blocked on another job that cannot start now. The jobs in
   * `held` are not counted.
   */
  readonly stalled?: number;
  /** Those of the awaited jobs that wait for a job which the stop keeps queued. The stop interrupts them. */
  readonly held?: readonly HeldJob[];
  /** The ids of the awaited jobs, except those that `cancellable` counts. */
  readonly outerIds?: readonly string[];
  /** The notices about awaited jobs whose gateway is unavailable. */
  readonly outages?: readonly string[];
  readonly toStart?: number;
  readonly hasSteps?: boolean;
  /** The longest `stop_sec` of the `limited` jobs that get no `stop_signal`. */
  readonly stopSec?: number;
  /** How many of the `limited` jobs get a `stop_signal`, and their longest `stop_sec`. */
  readonly saving?: { readonly jobs: number; readonly stopSec: number };
}

/** Classifies the local jobs by what the stop does to them. Returns null if the broker cannot list them. */
async function localJobs(host: PathOptions, up: UpStatus, patience: Patience): Promise<LocalJobs | null> {
  if (patience === 'none') return { awaited: 0, limited: 0 };
  // Do not wait for a restarting broker, because these counts are only reported and should not delay the stop. `up`
  // still waits for that broker, to learn which jobs must finish.
  const broker = await askWhatRuns({ ...host, brokerWithinMs: 0 }).catch((error: unknown) => {
    if (error instanceof CommandError) return null;
    throw error;
  });
  if (broker === null) return null;
  const local = broker.activity?.running.filter(({ from }) => from === 'local') ?? [];
  const executors = up.parts.map(({ executor }) => executor);
  const jobsOf = (kind: Patience, among = executors): JobEntry[] => {
    const held = new Set(awaitedJobs(broker, among, kind)?.map(({ jobId }) => jobId));
    return local.filter(({ id, runningStepIds = [] }) => [id, ...runningStepIds].some((each) => held.has(each)));
  };
  const awaited = jobsOf(patience);
  const hasSteps = local.some(({ currentSteps }) => currentSteps !== undefined);
  const limiting = up.parts.filter(({ executor }) =>
    awaitedJobs(broker, [executor], 'all')?.some(({ repeatable }) => repeatable),
  );
  const signalling = limiting.filter(({ stopSignal }) => stopSignal !== undefined);
  const signalled = new Set(signalling.flatMap(({ executor }) => jobsOf('all', [executor])));
  const finishing = awaitedJobs(broker, executors, patience) ?? [];
  const nested = local.filter(({ id }) => mayEndWithScript(broker, id, finishing));
  const cancellable = nested.filter(({ id }) => finishing.some(({ jobId }) => jobId === id)).length;
  const outer = finishing.filter(({ jobId }) => local.some((job) => job.id === jobId && !nested.includes(job)));
  const drains = patience === 'all' && !isUpStopping(up);
  const held = outer.filter(({ awaitsQueue, awaitsOwn }) => awaitsQueue && !(drains && awaitsOwn));
  return {
    awaited: awaited.length,
    outerIds: awaited.filter((job) => !nested.includes(job)).map(({ id }) => id),
    outages: outageLines(awaited),
    cancellable,
    stalled: outer.filter((job) => job.stalled && !held.includes(job)).length,
    held,
    toStart: (drains ? broker.stats?.needed_by_drain : undefined) ?? broker.stats?.needed_jobs ?? 0,
    limited: Math.max(0, jobsOf('all').length - awaited.length - (nested.length - cancellable)),
    hasSteps,
    stopSec: longestStopSec(limiting.filter((part) => !signalling.includes(part))),
    saving: {
      jobs: [...signalled].filter((job) => !awaited.includes(job) && !nested.includes(job)).length,
      stopSec: longestStopSec(signalling),
    },
  };
}

function longestStopSec(parts: UpStatus['parts']): number {
  return Math.max(0, ...parts.map(({ stopSec }) => stopSec ?? 0));
}

/**
 * Describes how long the stop waits for jobs that their gateway cannot replay. It first waits for the bridge's drain to
 * begin, because only then does a job's `finishBy` include the drain's limit.
 */
async function deadlineLines(stateDir: string, heardBy: number): Promise<string[]> {
  for (;;) {
    const { alive, state, jobs } = await readBridgeStatus(stateDir);
    const last = Math.max(...withSuspendLimits(jobs).map(({ finishBy }) => Date.parse(finishBy)));
    const runs = endedNow(jobs).failedRuns.length;
    if (!alive || runs === 0) return [];
    if (state === 'draining' || Date.now() >= heardBy) {
      const limit = state === 'draining' ? formatDuration(last - Date.now()) : 'drain_limit_sec';
      return [
        `it waits up to ${limit} for ${count(runs, 'job')} that the gateway cannot move`,
        `that limit, or "reelhost stop --now", would fail ${count(runs, 'workflow run')}`,
      ];
    }
    await wait(POLL_MS);
  }
}

function consequenceLines(remote: readonly BridgeJob[]): string[] {
  const { handedBack } = endedNow(remote);
  return [
    ...(handedBack.length === 0 ? [] : [`it hands ${count(handedBack.length, 'job')} back to the gateway`]),
    ...failedRunLines(remote),
  ];
}

function announcement(jobs: number, local: LocalJobs | null): string[] {
  const { limited = 0, stopSec = 0, cancellable = 0, stalled = 0, held = [], toStart = 0 } = local ?? {};
  const awaited = jobs - cancellable - stalled - held.length;
  const startingOver = limited - (local?.saving?.jobs ?? 0);
  const unless = 'unless the script is interrupted first';
  const time = stopSec === 0 ? 'as long as the setting stop_sec allows' : `for up to ${stopSec} s more (stop_sec)`;
  return [
    `reelhost is stopping${awaited === 0 ? '' : `; it finishes ${count(awaited, 'job')} first`}`,
    ...(startingOver <= 0
      ? []
      : [`${count(startingOver, 'job')} may run ${time}, and will otherwise start over at the next start`]),
    ...savingLines(local?.saving),
    ...(cancellable === 0 ? [] : [`it finishes ${count(cancellable, 'job')} that a script waits for, ${unless}`]),
    ...(stalled === 0 ? [] : [`it interrupts ${count(stalled, 'script')} soon, unless the awaited work can start`]),
    ...toStartLines(toStart),
    ...heldLines(held),
  ];
}

function savingLines(saving: LocalJobs['saving']): string[] {
  if (saving === undefined || saving.jobs === 0) return [];
  const time = `up to ${saving.stopSec} s (stop_sec)`;
  return [`${count(saving.jobs, 'job')} may save for ${time}, and will run again at the next start`];
}

function heldLines(held: readonly HeldJob[]): string[] {
  if (held.length === 0) return [];
  const failing = held.filter(({ repeatable }) => !repeatable).map(({ jobId }) => shortId({ id: jobId }));
  return [
    `it interrupts ${count(held.length, 'script')} whose awaited jobs do not start during a stop`,
    ...(failing.length === 0
      ? []
      : [`${count(failing.length, 'script')} will fail; after the stop, run: reelhost retry ${failing.join(' ')}`]),
  ];
}
