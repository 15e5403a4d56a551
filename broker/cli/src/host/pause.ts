/** Implements `reelhost pause` and `resume`. */
import { readHostFile } from '@reelhost/daemon/host/host-files';
import { type NamedPause, readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { isPausedNow, readGate, readGuest, type WorkGate } from '@reelhost/daemon/pauses/work-gate';
import type { HostPolicy } from '@reelhost/protocol';
import { describePauseLimits, limitedBy } from '../client/jobs/interruption-effects.js';
import { shortId } from '../client/jobs/job-ids.js';
import { GATEWAY_PAUSE, readBridgeStatus, readRemoteJobs } from '../client/state-dir/bridge-status.js';
import { describePause } from '../client/state-dir/named-pauses.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/state-dir/status-file.js';
import { describeGate, LEAVE_NOTE, type PauseChange } from '../client/state-dir/work-gate.js';
import type { PathOptions, RunningHost } from '../config/paths.js';
import { ExitCode } from '../exit-codes.js';
import { count, formatMoment } from '../terminal/amounts.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { checkNote, findHost, type Heard, requestPause, requirePaused } from './pause-control.js';
import {
  awaitEffect,
  describeEffect,
  NO_JOB_RUNS,
  type PauseEffect,
  readRemoteWork,
  withClosedSessions,
} from './pause-now.js';
import { awaitUnload } from './unload-wait.js';
import { toStartLines, untilNothingRuns, workLeft } from './work-left.js';

const NEXT_JOB_FAILS = 'Meanwhile a ReelBolt workflow fails unless another machine takes its next job.';

/** The options of `pause`. */
export interface PauseOptions extends PathOptions {
  readonly note?: string;
  /** The length of the pause in milliseconds. */
  readonly for?: number;
  /** Suspend running work. */
  readonly now?: boolean;
  /** Return when nothing runs any more. */
  readonly wait?: boolean;
  readonly json?: boolean;
}

interface Answer extends Partial<PauseEffect> {
  readonly paused: boolean;
  /** Whether the bridge has acknowledged the change. `not-running` means that no bridge runs, as without a gateway. */
  readonly heard: Heard;
  /** When the owner's pause ends by itself. */
  readonly until: string | null;
  /** Jobs that have begun and not ended. With `--now`, suspended ones do not count. */
  readonly running?: number;
  /**
   * The number of scripts that are idle because they wait for jobs which the pause keeps queued. `running` does not
   * count them. The field is absent if there are none.
   */
  readonly heldScripts?: number;
  /**
   * The number of queued jobs that may start despite the pause, because a running script needs them. The field is
   * absent if there are none.
   */
  readonly toStart?: number;
  /** Executors and tasks with `ignore_pause`. */
  readonly exempt?: string[];
  /** The pause was made with `--now`. */
  readonly now?: true;
  /** After `resume`, what still keeps new work from starting: `guest`, `operator` or `stopping`. */
  readonly closedBy?: string[];
  /** After `resume`, the pauses of tasks, executors and queues, which stay in force. Absent if there are none. */
  readonly pauses?: readonly NamedPause[];
}

/** Pauses the host, and prints what still runs. */
export async function pause(options: PauseOptions): Promise<number> {
  checkNote(options.note);
  const host = await findHost(options);
  return options.now === true ? pauseNow(host, options) : pauseNewWork(host, options);
}

async function pauseNewWork(host: RunningHost, options: PauseOptions): Promise<number> {
  const waits = options.wait === true;
  const earlier = readGate(host.stateDir);
  const heard = await requestPause(host, changeOf(options));
  const gate = readGate(host.stateDir);
  const until = endOfPause(gate);
  const exempt = exemptions(host);
  if (options.json === true) {
    if (waits) await untilNothingRuns(host, exempt);
    const { jobs, heldScripts, toStart } = await workLeft(host);
    const ofScripts = { ...(heldScripts > 0 && { heldScripts }), ...(toStart > 0 && { toStart }) };
    return answer(options, { paused: true, heard, until, running: jobs, ...ofScripts, exempt }, '');
  }
  const code = answer(options, { paused: true, heard, until }, `no new work ${untilText(until)}`);
  print(...droppedEndLines(earlier, until), ...(await workflowLines(host)));
  print(...(await sessionLines(host, gate)));
  print(...holdLines(host, gate, isPausedNow(earlier)));
  if (waits) await untilNothingRuns(host, exempt);
  const { jobs, first, heldScripts, toStart, outages } = await workLeft(host);
  for (const line of exemptLines(exempt)) print(line);
  const what = cut(first?.what ?? '', TITLE_CHARS) + (jobs > 1 ? ` and ${jobs - 1} more` : '');
  const state = gate.holdsRunning ? 'unfinished' : 'still running';
  if (jobs === 0) print(NO_JOB_RUNS);
  else print(`${count(jobs, 'job')} ${state} (${what}). To wait for the end: reelhost pause --wait`);
  if (!gate.holdsRunning) print(...toStartLines(toStart).map((line) => `${line}.`));
  if (heldScripts > 0) print(`${count(heldScripts, 'script')} will wait for queued jobs until the pause ends.`);
  for (const line of outages) printNotice(line);
  return code;
}

async function pauseNow(host: RunningHost, options: PauseOptions): Promise<number> {
  const waits = options.wait === true;
  const since = Date.now();
  const remote = await readRemoteWork(host);
  const earlier = readGate(host.stateDir);
  const heard = await requestPause(host, changeOf(options));
  const until = endOfPause(readGate(host.stateDir));
  const exempt = exemptions(host);
  const waitsFirst = options.json === true && waits;
  const seen = await awaitEffect(host, remote, waitsFirst);
  const unloaded = waitsFirst ? await awaitUnload(host, remote, exempt) : undefined;
  const effect = await withClosedSessions(host, unloaded ?? seen, since);
  if (waits) requirePaused(host);
  const running = effect.notSuspended.length + effect.stopping;
  const answered = { paused: true, heard, until, running, exempt, now: true, ...effect } as const;
  const code = answer(options, answered, `paused ${untilText(until)}`);
  if (options.json === true) return code;
  print(...droppedEndLines(earlier, until), ...(await workflowLines(host)));
  print(...describeEffect(effect, waits, until, isStopping(host)), ...exemptLines(exempt));
  if (!waits) return code;
  if (running > 0) await awaitEffect(host, remote, true);
  await awaitUnload(host, remote, exempt);
  if (running > 0) print(NO_JOB_RUNS);
  return code;
}

/** Ends the owner's pause, and prints what else keeps new work from starting. */
export async function resume(options: PathOptions & { json?: boolean }): Promise<number> {
  const host = await findHost(options);
  const heard = await requestPause(host, null);
  const gate = readGate(host.stateDir);
  const { pausedByGateway } = await readBridgeStatus(host.stateDir);
  const others = new Map<string, string>();
  if (!gate.isOpen && gate.code !== 'owner')
    others.set('guest', `its [guest] rules still hold work: ${describeGate(gate)}`);
  if (pausedByGateway) others.set('operator', `it is ${GATEWAY_PAUSE}`);
  if (isStopping(host)) others.set('stopping', 'the host is stopping');
  const pauses = readNamedPauses(host.stateDir);
  const lines = [...others.values(), ...pauses.map(describePause)];
  const text = lines.length === 0 ? 'resumed' : `resumed, but ${lines.join('\nand ')}`;
  const rest = { closedBy: [...others.keys()], ...(pauses.length > 0 && { pauses }) };
  return answer(options, { paused: false, heard, until: null, ...rest }, text);
}

/**
 * Builds the pause request. With `--wait` it inherits the settings of the current pause, so that waiting does not make
 * a timed pause endless.
 */
function changeOf({ now, note, for: forMs, wait }: PauseOptions): PauseChange {
  return { now, note, forMs, inherits: wait };
}

/** Returns when the owner's pause ends. If a very short pause is over already, that is the current time. */
function endOfPause({ code, until }: WorkGate): string | null {
  return code === 'owner' ? until : new Date().toISOString();
}

function untilText(until: string | null): string {
  return until === null ? 'until "reelhost resume"' : `until ${formatMoment(new Date(until))}`;
}

function droppedEndLines(earlier: WorkGate, until: string | null): string[] {
  if (earlier.code !== 'owner' || earlier.note === LEAVE_NOTE || earlier.until === null || until !== null) return [];
  return [`This replaces the pause ${untilText(earlier.until)}. To set an end, add --for.`];
}

/**
 * Warns that a ReelBolt workflow may fail during the pause. That can happen even if none of its jobs runs here now,
 * because its next job may come after a step that runs on the platform.
 */
async function workflowLines({ stateDir }: RunningHost): Promise<string[]> {
  const { isOtherGateway, jobs } = await readBridgeStatus(stateDir);
  return isOtherGateway || jobs.some(({ staysInPause }) => staysInPause) ? [NEXT_JOB_FAILS] : [];
}

/**
 * Describes by when the owner must resume for each Remotion session to survive the pause. `pause --now` does not call
 * this, because its list of jobs includes those deadlines.
 */
async function sessionLines({ stateDir }: RunningHost, gate: WorkGate): Promise<string[]> {
  return limitedBy(gate, await readRemoteJobs(stateDir)).map(
    (job) => `${shortId({ id: job.jobId, from: 'gateway' })}: ${describePauseLimits(job)}`,
  );
}

/** Describes what a pause without `--now` means for suspended jobs. */
function holdLines({ stateDir }: RunningHost, gate: WorkGate, wasPausedNow: boolean): string[] {
  if (gate.holdsRunning)
    return [`The [guest] rules keep running jobs suspended: ${readGuest(stateDir)?.closed?.reason ?? gate.heldBy}.`];
  return wasPausedNow ? ['Suspended jobs continue. To suspend them again: reelhost pause --now'] : [];
}

function isStopping({ stateDir }: RunningHost): boolean {
  const up = readUpStatus(stateDir);
  return up !== null && isUpAlive(up) && isUpStopping(up);
}

function answer(options: { json?: boolean }, answered: Answer, text: string): number {
  const because = {
    yes: '',
    'not-running': '',
    silent: '; the bridge runs but has not confirmed it: see "reelhost status"',
  }[answered.heard];
  if (options.json === true) printJson({ schema: 'reelhost.pause/1', ...answered });
  else print(`${text}${because}`);
  return answered.heard === 'silent' ? ExitCode.unhealthy : ExitCode.done;
}

function exemptLines(exempt: readonly string[]): string[] {
  return exempt.length === 0 ? [] : [`Jobs of ${exempt.join(', ')} still start (ignore_pause).`];
}

/** Lists the executors and tasks with `ignore_pause`, from the host's policy file. */
function exemptions(host: RunningHost): string[] {
  try {
    const { executors, tasks } = JSON.parse(readHostFile(host.stateDir, 'brokerPolicy')) as HostPolicy;
    return [executors, tasks].flatMap((table = {}) => Object.keys(table).filter((name) => table[name]?.ignore_pause));
  } catch {
    return [];
  }
}
