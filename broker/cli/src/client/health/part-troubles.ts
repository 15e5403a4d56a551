/** Derives problems and warnings about a host's components from the status file of `reelhost up`. */

import { type PauseTarget, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { shellWord } from '@reelhost/protocol/internal';
import { changedFile } from '../../config/config-source.js';
import { ofFile } from '../../config/drop-in-files.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import { formatDuration } from '../../terminal/amounts.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { isUpAlive, readUpStatus, type UpPartStatus, type UpStatus } from '../state-dir/status-file.js';
import type { BrokerStatus } from './broker-status.js';
import { faultyFileWarning } from './faulty-files.js';
import { isProbing, PROBING_TEXT } from './ffmpeg-probing.js';
import { hasOtherPath } from './host-environment.js';
import { possibleServers } from './part-tasks.js';
import type { Trouble } from './trouble.js';
import { withheldOfferWarnings } from './withheld-offers.js';

/** After an executor has run this long without connecting, the warning about it includes advice. */
export const LOADS_WITHIN_MS = 60_000;

/** Lists the components that have failed or wait to start, and the executors that have not connected since a crash. */
export function upTroubles(up: UpStatus, broker: BrokerStatus): Trouble[] {
  const loading = unconnected(up, broker);
  return up.parts.flatMap((part): Trouble[] => {
    const { name, executor, phase, lastExit, startsAt, since } = part;
    if (phase === 'failed') return [{ code: 'part_given_up', message: crashText(part), fix: restartAdvice(part) }];
    if (part.crashed === true && loading.includes(part)) {
      const fix = `started again ${formatDuration(Math.max(0, Date.now() - since))} ago; see: reelhost logs`;
      return [{ code: 'part_restarting', message: crashText(part), fix }];
    }
    if (part.crashed === true && broker.answers && awaitsFirstStart(part, broker))
      return [
        { code: 'part_restarting', message: crashText(part), fix: 'it starts again in its turn; see: reelhost logs' },
      ];
    if (phase !== 'waiting') return [];
    const advice =
      executor !== undefined && lastExit?.code === 0
        ? 'an executor keeps running: to run a program once per job, use [[task]]'
        : 'see: reelhost logs, reelhost doctor';
    const again = formatDuration(Math.max(0, (startsAt ?? 0) - Date.now()));
    const fix = `retrying in ${again}; ${advice}`;
    return [
      { code: 'part_restarting', message: `${name}${ofFile(part.definedIn)} is not running: ${causeOf(part)}`, fix },
    ];
  });
}

/** Whether a component is down after a crash. Components that wait for a restart after a clean exit do not count. */
export function hasCrashTrouble(up: UpStatus, broker: BrokerStatus): boolean {
  const parts = up.parts.filter(
    ({ executor, crashed, lastExit }) => lastExit?.code !== 0 && (executor === undefined || crashed !== false),
  );
  return upTroubles({ ...up, parts }, broker).length > 0;
}

/**
 * Describes the crashes of the executors that could serve a task, for a job that has no executor.
 * @param firstExits when each executor had exited at the first call that found it crashed. A caller that polls passes
 * the same map each time, and so learns that an executor keeps failing.
 */
export function executorCrashes(stateDir: string, task: string, firstExits = new Map<string, number>()): string[] {
  // Report nothing inside a job, because a job's output may go to a gateway, which should not see the host's errors.
  const up = enclosingJob() === undefined ? readUpStatus(stateDir) : null;
  if (up === null || !isUpAlive(up)) return [];
  const down = possibleServers(up.parts, task).filter(({ crashed, phase }) => crashed === true || phase === 'failed');
  const lines = down.map((part) => {
    if (part.phase === 'failed') return `${crashText(part)}; ${restartAdvice(part)}`;
    const exitedAt = part.lastExit?.at ?? 0;
    if (!firstExits.has(part.name)) firstExits.set(part.name, exitedAt);
    const hasFailedAgain = firstExits.get(part.name) !== exitedAt;
    return `${crashText(part, hasFailedAgain)} (see: reelhost logs)`;
  });
  if (down.every(({ builtIn, hasOwnPath }) => builtIn === true || hasOwnPath === true) || !hasOtherPath(up))
    return lines;
  const fix = up.config === LOCAL_HOST ? 'stop the host first: reelhost stop --wait' : 'start the host with it';
  return [...lines, `the host has another PATH than this shell; to use yours, ${fix}`];
}

function isTriedAgain({ phase, startsAt }: UpPartStatus): boolean {
  return phase === 'failed' && typeof startsAt === 'number';
}

/** Says how to bring back a component that the host has given up. */
function restartAdvice(part: UpPartStatus): string {
  const then = isTriedAgain(part) ? '; it is tried again by itself, or at once with' : ', then';
  return `fix the cause (see: reelhost logs)${then}: reelhost restart ${shellWord(part.executor ?? part.name)}`;
}

function crashText(part: UpPartStatus, hasFailedAgain = false): string {
  const name = part.name + ofFile(part.definedIn);
  if (hasFailedAgain || isTriedAgain(part)) return `${name} keeps failing: ${causeOf(part)}`;
  const state = part.phase === 'failed' ? 'failed and will not be restarted' : 'has not connected since it failed';
  return `${name} ${state}: ${causeOf(part)}`;
}

function causeOf({ lastError, reason, lastExit }: UpPartStatus): string {
  const how = lastExit === null ? 'it ended' : `it ended with ${lastExit.signal ?? `exit code ${lastExit.code}`}`;
  return lastError ?? reason ?? how;
}

/** Warns about executors that are still loading, components that are draining, and an unapplied configuration. */
export function upWarnings(up: UpStatus, broker: BrokerStatus): Trouble[] {
  const loading = unconnected(up, broker).filter(({ crashed }) => crashed !== true);
  const warnings = loading.map((part): Trouble => {
    const { executor, since } = part;
    const ageMs = Math.max(0, Date.now() - since);
    const advice = isProbing(part) ? PROBING_TEXT : 'it must connect to $TAY_SOCKET_PATH; its output: reelhost logs';
    const fix = ageMs < LOADS_WITHIN_MS ? null : advice;
    return {
      code: 'executor_not_connected',
      message: `${executor}: started ${formatDuration(ageMs)} ago, not connected yet`,
      fix,
    };
  });
  for (const { executor } of queuedResidents(up, broker).filter(({ crashed }) => crashed !== true)) {
    if (broker.stats?.pauses?.some((pause) => pausesExecutor(pause as PauseTarget, executor))) continue;
    const message = `${executor}: not loaded yet; it starts when its resources are free and the host takes work`;
    warnings.push({ code: 'executor_not_connected', message, fix: null });
  }
  for (const { name, executor, leavesAfter } of up.parts) {
    if (leavesAfter == null || leavesAfter.length === 0) continue;
    const fix = `to interrupt it: reelhost ${up.stopping === true ? 'stop' : `restart ${shellWord(executor ?? name)}`} --now`;
    warnings.push({
      code: 'part_draining',
      message: `${name} takes no new job, and finishes ${leavesAfter.join(', ')}`,
      fix,
    });
  }
  const changed = up.source === undefined || up.stopping === true ? undefined : changedFile(up.source);
  if (changed !== undefined) warnings.push(configChanged(changed));
  const faulty = (up.faultyFiles ?? []).map(faultyFileWarning);
  return [...warnings, ...faulty, ...withheldOfferWarnings(up.withheldOffers, up.parts)];
}

/** Returns the warning that the configuration file has an edit that the host has not applied. */
export function configChanged(file: string): Trouble {
  const message = `${file} has changed since the host read it`;
  return { code: 'config_changed', message, fix: 'to apply it: reelhost reload' };
}

/** The executors that run, but that the broker does not know yet. */
function unconnected({ parts }: UpStatus, broker: BrokerStatus): UpPartStatus[] {
  if (!broker.answers) return [];
  const isWaking = (name: string): boolean => broker.connected.some((each) => each.name === name && each.standby);
  return parts.filter(
    (part) =>
      part.executor !== undefined && part.phase === 'running' && !isConnected(part, broker) && !isWaking(part.executor),
  );
}

/**
 * Whether the component is a resident executor that still waits for its resources, so the broker knows none of its
 * tasks.
 */
export function awaitsFirstStart(part: UpPartStatus, { connected }: Pick<BrokerStatus, 'connected'>): boolean {
  return part.resident === true && part.phase === 'standby' && !connected.some(({ name }) => name === part.executor);
}

/** The resident executors that wait for their first start. */
function queuedResidents({ parts }: UpStatus, broker: BrokerStatus): UpPartStatus[] {
  return broker.answers ? parts.filter((part) => awaitsFirstStart(part, broker)) : [];
}

/** Lists the executors that are loading or waiting to load, so that their tasks are still unknown. */
export function expectedExecutors(
  up: (UpStatus & { readonly alive: boolean }) | null,
  broker: BrokerStatus,
): UpPartStatus[] {
  return up?.alive === true ? [...unconnected(up, broker), ...queuedResidents(up, broker)] : [];
}

/** Whether the broker has a connection of this executor. */
export function isConnected(
  { executor, pid }: Pick<UpPartStatus, 'executor' | 'pid'>,
  { connected }: Pick<BrokerStatus, 'connected'>,
): boolean {
  return connected.some((each) => {
    if (each.standby !== undefined) return false;
    const name = each.name ?? each.runtimeId;
    // The pid does not identify a command task, because all command tasks share one process.
    return name === executor || (pid !== null && each.pid === pid && !name.startsWith('task:'));
  });
}
