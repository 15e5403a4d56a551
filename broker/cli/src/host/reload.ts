/** Implements `reelhost reload` and `restart NAME`, which send a request to the host and then poll its status file. */

import { setTimeout as wait } from 'node:timers/promises';
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import { readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { type RuntimeView, shellWord } from '@reelhost/protocol/internal';
import { inspect } from '../client/connect/connection.js';
import { missingFeatureError } from '../client/connect/older-host.js';
import { ANSWER_WITHIN_MS, askBroker, readExecutor, refuseOldHost } from '../client/health/broker-status.js';
import { editedScriptWarnings } from '../client/health/edited-scripts.js';
import { faultyFileWarning } from '../client/health/faulty-files.js';
import { ignoredTableWarnings } from '../client/health/ignored-tables.js';
import { awaitsFirstStart, configChanged, isConnected } from '../client/health/part-troubles.js';
import { printSetupWarnings } from '../client/health/setup-warnings.js';
import { withheldOfferWarnings } from '../client/health/withheld-offers.js';
import { isRegistering, reportedFaults } from '../client/host/ffmpeg-fault.js';
import { type PatienceFlags, patienceOf } from '../client/host/patience.js';
import { askUp, type UpChanges, type UpRequest } from '../client/host/requests.js';
import { drainRiskLines, failedRunLines, lostWorkspaceLines } from '../client/jobs/interruption-effects.js';
import { readRemoteJobs } from '../client/state-dir/bridge-status.js';
import {
  isUpAlive,
  isUpStopping,
  readUpStatus,
  type UpPartStatus,
  type UpStatus,
} from '../client/state-dir/status-file.js';
import { differingDropIns, editedFile } from '../config/config-source.js';
import { readDropIns } from '../config/drop-in-files.js';
import type { PathOptions } from '../config/paths.js';
import { textOf } from '../core/json-fields.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { PREVIOUS_RELEASE } from '../version.js';
import { runningUp } from './running-up.js';

const POLL_MS = 100;
/** A component that needs longer than this to finish its work or to load is reported as pending. */
const SETTLE_WITHIN_MS = 15_000;

/** The options of both commands. */
export interface ChangeOptions extends PathOptions {
  /** Return only when no component is pending. */
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** A component that has not reached its new state. */
interface Unsettled {
  readonly name: string;
  /** `draining`: it finishes its jobs first. `loading`: it has started, and has not connected yet. */
  readonly state: 'draining' | 'stopping' | 'loading' | 'failed';
  readonly message: string;
  /** It drains, and all its jobs wait for the end of a named pause. `--wait` does not wait for it. */
  readonly awaitsResume?: true;
}

/** Applies the configuration file as it is now. */
export async function reload(options: ChangeOptions): Promise<number> {
  try {
    return await change({ type: 'reload' }, options);
  } catch (cause) {
    if (!(cause instanceof CommandError) || cause.code !== ExitCode.badConfig) throw cause;
    throw new CommandError(cause.code, `${cause.message}\nNothing was changed.`, { cause });
  }
}

/** Restarts the components of that name with the configuration in force. */
export function restart(name: string, options: ChangeOptions & PatienceFlags): Promise<number> {
  return change({ type: 'restart', name, patience: patienceOf(options) }, options);
}

async function change(request: UpRequest, options: ChangeOptions): Promise<number> {
  const { stateDir, socket, up } = await runningUp(options);
  await refuseOldHost(socket);
  if (request.type === 'reload') refuseUnreadDropIns(up);
  const remote = await readRemoteJobs(stateDir);
  const changes = await askUp(stateDir, up, request);
  const leaving = [...changes.restarted, ...changes.stopped];
  if (leaving.includes('bridge')) for (const line of consequenceLines(request, remote, stateDir)) printNotice(line);
  for (const line of lostWorkspaceLines(remote, leaving, readGate(stateDir))) printNotice(line);
  if (request.type === 'reload') for (const line of await sentJobLines(changes.restarted, socket)) printNotice(line);
  const names = [...changes.started, ...changes.restarted, ...changes.stopped];
  const announced = new Set<string>();
  let left = await unsettled(names, stateDir, socket);
  for (const until = Date.now() + SETTLE_WITHIN_MS; ; left = await unsettled(names, stateDir, socket)) {
    const awaited = left.filter(
      ({ state, awaitsResume }) =>
        !awaitsResume && state !== 'failed' && (options.wait === true || state !== 'draining'),
    );
    if (awaited.length === 0 || (options.wait !== true && Date.now() > until)) break;
    for (const { name, state, message } of awaited) {
      if (state === 'draining' && !announced.has(name)) printNotice(`${name}: ${message}`);
      if (state === 'draining') announced.add(name);
    }
    await wait(POLL_MS);
  }
  if (options.json === true)
    printJson({
      schema: request.type === 'reload' ? 'reelhost.reload/1' : 'reelhost.restart/1',
      ...changes,
      /** Components that have not reached their new state. */
      unsettled: left,
    });
  else print(...describe(changes, left));
  if (request.type === 'reload') await warnOfIgnoredEdits(stateDir);
  else warnOfOldSettings(up);
  const hasFailed = left.some(({ state }) => state === 'failed') || hasNewFaultyFile(up, readUpStatus(stateDir));
  return hasFailed ? ExitCode.unhealthy : ExitCode.done;
}

/** @throws CommandError if there are drop-ins, and the host is of a release that would ignore them */
function refuseUnreadDropIns({ source, version = PREVIOUS_RELEASE }: UpStatus): void {
  if (source !== undefined && source.dropIns === undefined && readDropIns(source.file).length > 0)
    throw missingFeatureError(version, 'the folder config.d');
}

/** Only a new or edited drop-in fails a reload, so that an installer does not fail over another installer's file. */
function hasNewFaultyFile(before: UpStatus, after: UpStatus | null): boolean {
  const edited = differingDropIns(before.source?.dropIns, after?.source?.dropIns);
  return after?.faultyFiles?.some(({ file }) => edited.includes(file)) === true;
}

function warnOfOldSettings({ source }: UpStatus): void {
  const file = source && editedFile(source);
  if (file === undefined) return;
  const { message, fix } = configChanged(file);
  printNotice(`warning: ${message}, and restart keeps the old settings; ${fix}`);
}

/**
 * Warns of edits that a reload does not apply: changed scripts of running executors, configuration tables that a host
 * started on demand ignores, an `offer` without `sandbox`, and faulty drop-ins.
 */
async function warnOfIgnoredEdits(stateDir: string): Promise<void> {
  const up = readUpStatus(stateDir);
  if (up === null) return;
  printSetupWarnings((up.faultyFiles ?? []).map(faultyFileWarning));
  printSetupWarnings(await editedScriptWarnings(up, up.parts));
  printSetupWarnings(await ignoredTableWarnings(up, stateDir));
  printSetupWarnings(withheldOfferWarnings(up.withheldOffers, up.parts));
}

function consequenceLines(request: UpRequest, remote: readonly BridgeJob[], stateDir: string): string[] {
  if (request.type !== 'restart' || request.patience !== 'none')
    return drainRiskLines(remote, readGate(stateDir).holdsRunning);
  return failedRunLines(remote);
}

/**
 * Returns notices for each restarting task whose jobs were sent to a gateway, because the restart waits for them. Such
 * a job counts as running even while it waits for a runner, which is for ever if no runner has the label that it
 * requires.
 */
async function sentJobLines(restarted: readonly string[], socket: string): Promise<string[]> {
  const answer = await askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'runtimes')).catch(() => null);
  return (answer?.data ?? []).flatMap(({ name, tasks, in_flight }) => {
    const task = Object.keys(tasks).find((key) => tasks[key]?.attributes['sentTo'] !== undefined);
    if (task === undefined || in_flight === 0 || !restarted.includes(`task ${task}`)) return [];
    return [
      `task ${task}: sent jobs keep the old settings, even while they wait for a runner`,
      `to start them again with the new ones: reelhost restart ${shellWord(name ?? `task ${task}`)} --now`,
    ];
  });
}

async function unsettled(names: readonly string[], stateDir: string, socket: string): Promise<Unsettled[]> {
  const up = readUpStatus(stateDir);
  if (up === null || !isUpAlive(up) || isUpStopping(up)) {
    throw new CommandError(ExitCode.notRunning, 'the host has begun to stop; see: reelhost logs');
  }
  // Query the broker after reading the status, so that an old process's connection is not taken for its successor's.
  const answer = await askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'runtimes')).catch(() => null);
  // Take connections and faults from the same reply, so that a missing reply is not read as "ready without a fault".
  const runtimes = answer?.data.filter((runtime) => !isRegistering(runtime)) ?? [];
  const connected = runtimes.map(readExecutor);
  const pauses = readNamedPauses(stateDir);
  return up.parts
    .filter(({ name }) => names.includes(name))
    .flatMap((part): Unsettled | [] => {
      const own = runtimes.filter(({ name, runtime_id }) => (name || runtime_id) === part.executor);
      const isReady = part.executor === undefined ? answer !== null : isConnected(part, { connected });
      // Count a resident executor that waits for its first start as pending, unless a pause or a `[guest]` rule keeps
      // it from starting.
      const isPaused = pauses.some((pause) => pausesExecutor(pause, part.executor));
      const isQueued = awaitsFirstStart(part, { connected }) && readGate(stateDir).isOpen && !isPaused;
      const found = stateOf(part, isReady, faultOf(own), isQueued);
      const jobs = own.flatMap((runtime) => runtime.jobs ?? []);
      const isHeld = pauses.length > 0 && jobs.length > 0 && jobs.every((job) => job.awaits_resume);
      if (found?.state !== 'draining' || !isHeld) return found ?? [];
      return { ...found, message: `${found.message}, once a pause has ended`, awaitsResume: true };
    });
}

/**
 * Returns why a built-in executor takes no work. If the Remotion executor cannot run containers, it reports no fault,
 * but keeps its task registered and gives the reason in that task's attribute `containerReason`.
 */
function faultOf(runtimes: readonly RuntimeView[]): string | undefined {
  const tasks = runtimes.flatMap((runtime) => Object.values(readExecutor(runtime).tasks));
  const reasons = tasks.flatMap(({ attributes }) => textOf(attributes['containerReason']) ?? []);
  return reportedFaults(runtimes)[0]?.message ?? reasons[0];
}

function stateOf(part: UpPartStatus, isReady: boolean, fault: string | undefined, isQueued: boolean): Unsettled | null {
  const { name, phase, leavesAfter = null, lastExit, lastError, reason } = part;
  if (leavesAfter?.length === 0) return { name, state: 'stopping', message: 'is stopping' };
  if (leavesAfter !== null) return { name, state: 'draining', message: `finishes ${leavesAfter.join(', ')} first` };
  if (fault !== undefined) return { name, state: 'failed', message: `takes no work: ${fault}` };
  if ((isReady && phase === 'running') || (phase === 'standby' && !isQueued)) return null;
  const hasDied = lastExit !== null && (part.executor === undefined || part.crashed !== false);
  if (phase !== 'failed' && !hasDied)
    return {
      name,
      state: 'loading',
      message: isQueued ? 'starts when its resources are free' : 'started, not connected yet',
    };
  const why = lastError ?? reason ?? `it ended with ${lastExit?.signal ?? `exit code ${lastExit?.code}`}`;
  return { name, state: 'failed', message: `does not run: ${why}; see: reelhost logs` };
}

function describe(changes: UpChanges, left: readonly Unsettled[]): string[] {
  const lines = (['applied', 'stopped', 'restarted', 'started'] as const).flatMap((kind) =>
    changes[kind].map((name) => {
      const pending = left.find((part) => part.name === name);
      if (pending === undefined) return `${name}: ${kind === 'applied' ? 'new settings applied' : kind}`;
      const isLeaving = pending.state === 'draining' || pending.state === 'stopping';
      return `${name}: ${pending.message}${isLeaving ? `, and will be ${kind === 'stopped' ? 'removed' : 'restarted'}` : ''}`;
    }),
  );
  return lines.length === 0 ? ['nothing has changed'] : lines;
}
