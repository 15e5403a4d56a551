/**
 * Combines the broker's reply and the status files of the bridges and the supervisor into the host's status. Decides
 * whether the host is healthy, and what to do if not. A problem's code never changes, but its message may.
 */

import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import type { GuestStatusFile } from '@reelhost/daemon/host/host-files';
import { INSTALL_HINT } from '@reelhost/daemon/install-hint';
import { type NamedPause, readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { labelOf, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { readGate, readGuest, type WorkGate } from '@reelhost/daemon/pauses/work-gate';
import { hasProcessEnded, isProcessAlive } from '@reelhost/daemon/platform/processes';
import { serviceStart } from '../client/caller/own-service.js';
import {
  ANSWER_WITHIN_MS,
  type BrokerStatus,
  readBrokerStatus,
  STUCK_AFTER_MS,
} from '../client/health/broker-status.js';
import { restartAdvice } from '../client/health/ffmpeg-probing.js';
import { outagesOf, outageWarning } from '../client/health/gateway-outages.js';
import { versionWarnings } from '../client/health/host-version.js';
import { ignoredTableWarnings } from '../client/health/ignored-tables.js';
import { expectedExecutors, upTroubles, upWarnings } from '../client/health/part-troubles.js';
import { unlessInJob } from '../client/health/setup-warnings.js';
import { spoiledWarnings } from '../client/health/spoiled-executors.js';
import type { Trouble } from '../client/health/trouble.js';
import { locateHost } from '../client/host/locate-host.js';
import { type BridgeName, type BridgeStatus, checkBridge } from '../client/state-dir/bridge-status.js';
import { memberWarnings } from '../client/state-dir/member-view.js';
import { readUpStatus, type UpStatus } from '../client/state-dir/status-file.js';
import { readRunningWatches, type WatchStatus } from '../client/state-dir/watch-status.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { fieldsOf, isFields, numberOf, textOf } from '../core/json-fields.js';
import { formatBytes } from '../terminal/amounts.js';
import { gpuTroubles } from './gpus.js';
import { modelWarnings } from './model-relay.js';
import { type OfferStatus, offerWarnings, readOffers } from './offers.js';
import { readSharing, type Sharing } from './sharing.js';
import { readSourceCache, type SourceCacheStatus, sourceCacheWarnings } from './source-cache.js';
import { stuckTroubles } from './stuck-work.js';
import { watchTroubles } from './watches.js';

/** The status of the whole host, which `status --json` prints unchanged. */
export interface HostStatus extends Sharing {
  readonly schema: 'reelhost.status/1';
  /** When this status was read. */
  readonly at: string;
  /**
   * `healthy`: the host can take work, or is paused. `unhealthy`: it runs with `troubles`. `not_running`: nothing runs.
   */
  readonly state: 'healthy' | 'unhealthy' | 'not_running';
  /** What makes the host unhealthy now. */
  readonly troubles: readonly Trouble[];
  /** Problems that may arise unless somebody acts. The host is healthy until then. */
  readonly warnings: readonly Trouble[];
  readonly socket: string;
  readonly stateDir: string;
  /** Whether the host may work now, and why not. */
  readonly work: WorkGate;
  /** The tasks, executors and queues that are paused by name. */
  readonly pauses: readonly NamedPause[];
  /** The running watches, including those that were started by hand. */
  readonly watches: readonly WatchStatus[];
  /** The tasks with `offer`. */
  readonly offers: readonly OfferStatus[];
  /** The rules of `[guest]`; null without any. */
  readonly guest: Pick<GuestStatusFile, 'rules' | 'keepsAwake' | 'awakeRefusal'> | null;
  readonly sourceCache: SourceCacheStatus;
  readonly broker: BrokerStatus;
  /** The bridge to a gateway. Its fields are null, false or empty if it has never run. */
  readonly bridge: BridgeStatus;
  /** The bridge to Bencher. Its fields are null, false or empty if it has never run. */
  readonly bencher: BridgeStatus;
  readonly up:
    | (Omit<UpStatus, 'scripts' | 'version' | 'nextTasks'> & {
        /** The process of `reelhost up` exists. Otherwise the other fields are its last report. */
        readonly alive: boolean;
      })
    | null;
}

type Up = HostStatus['up'];

/** The status warns once the journal's write-ahead log has reached this share of its size limit. */
const WAL_WARNING_SHARE = 1 / 4;
const UP_KILLED = 'reelhost up was killed; start it again, which interrupts the jobs that still run';

export interface StatusLimits {
  /** How long to wait for the broker's connection and for each reply. */
  readonly withinMs?: number;
  /** Makes the broker query the cards, and says how long to wait for that. */
  readonly gpusWithinMs?: number;
}

/** The limits of a view that reads the status every second. */
export const LIVE_VIEW: StatusLimits = { withinMs: ANSWER_WITHIN_MS, gpusWithinMs: 0 };

/** Reads the status from all sources. A missing component causes no exception. */
export async function readHostStatus(
  options: PathOptions,
  { withinMs = STUCK_AFTER_MS, gpusWithinMs }: StatusLimits = {},
): Promise<HostStatus> {
  const { socket, publicSocket } = runningHost(options);
  const [answer, sharing, located] = await Promise.all([
    readBrokerStatus(socket, withinMs),
    readSharing(socket, withinMs, gpusWithinMs),
    locateHost(options, withinMs),
  ]);
  const isAbsent = answer.code === 'broker_not_running' && socket !== publicSocket;
  const broker = isAbsent ? { ...answer, reason: `this host does not listen on ${publicSocket}` } : answer;
  const { stateDir, hint } = runningHost(located);
  const [bridge, bencher] = await Promise.all([checkBridge(stateDir), checkBridge(stateDir, 'bencher')]);
  const up = readUp(stateDir);
  const work = readGate(stateDir);
  const pauses = readNamedPauses(stateDir);
  const watches = readRunningWatches(stateDir);
  const found = [
    ...brokerTroubles(broker, up, work, pauses),
    ...bridgeTroubles('bridge', bridge, up),
    ...bridgeTroubles('bencher', bencher, up),
    ...(up?.alive === true ? upTroubles(up, broker) : []),
    ...stuckTroubles(broker, up?.alive === true ? up.parts : []),
    ...gpuTroubles(broker),
    ...(await watchTroubles(watches)),
  ];
  const runs = broker.code !== 'broker_not_running' || bridge.alive || bencher.alive || up?.alive === true;
  const start = runs ? undefined : serviceStart(located);
  const fix = runs ? null : (hint ?? (start && `start its service: ${start}`));
  const troubles = fix ? found.map((trouble) => ({ ...trouble, fix })) : found;
  const state = !runs ? 'not_running' : troubles.length === 0 ? 'healthy' : 'unhealthy';
  const at = new Date().toISOString();
  const sourceCache = readSourceCache(stateDir, broker);
  const offers = readOffers(broker, bridge);
  const warnings = [
    ...versionWarnings(broker.stats?.version, up),
    ...(up?.alive === true ? upWarnings(up, broker) : []),
    ...spoiledWarnings(broker.stats),
    ...outagesOf(broker.activity?.running ?? []).map(outageWarning),
    ...unlessInJob(up?.alive === true ? await ignoredTableWarnings(up, stateDir) : []),
    ...unlessInJob(lostJournalWarnings(broker, stateDir)),
    ...journalWarnings(broker),
    ...unservedWarnings(broker, up, pauses),
    ...sandboxWarnings(broker),
    ...modelWarnings(bridge),
    ...offerWarnings(offers, expectedExecutors(up, broker)),
    ...sourceCacheWarnings(sourceCache),
    ...(broker.answers ? memberWarnings(stateDir, publicSocket) : []),
  ];
  const rules = readGuest(stateDir);
  const guest = rules && { rules: rules.rules, keepsAwake: rules.keepsAwake, awakeRefusal: rules.awakeRefusal ?? null };
  return {
    schema: 'reelhost.status/1',
    at,
    state,
    troubles,
    warnings,
    socket: publicSocket,
    stateDir,
    work,
    pauses,
    watches: watches.map(({ watch }) => watch),
    guest,
    sourceCache,
    offers,
    broker,
    bridge,
    bencher,
    up,
    ...sharing,
  };
}

function readUp(stateDir: string): Up {
  const written = readUpStatus(stateDir);
  if (written === null) return null;
  const { scripts: _, version: __, nextTasks: ___, ...shown } = written;
  return { ...shown, alive: isProcessAlive(written.pid) };
}

/** Returns the advice for a component that does not run or answer. A running `up` restarts its components itself. */
function adviceFor(part: string, up: Up, otherwise: string): string | null {
  const phase = up?.alive === true ? up.parts.find(({ name }) => name === part)?.phase : undefined;
  if (phase === undefined) return otherwise;
  return phase === 'failed' || up?.stopping === true ? null : 'wait a moment: reelhost up starts it again';
}

/** Whether `up` has died while the broker that it started still runs. */
function hasLeftBroker(up: Up): boolean {
  if (up?.alive !== false) return false;
  return up.parts.some(({ name, pid, mark }) => name === 'broker' && pid !== null && !hasProcessEnded(pid, mark));
}

function brokerTroubles(broker: BrokerStatus, up: Up, work: WorkGate, pauses: readonly NamedPause[]): Trouble[] {
  if (broker.code !== null) {
    const fix = {
      broker_not_running: 'reelhost run and submit start a host on demand; with a configuration: reelhost up',
      broker_stuck: 'restart it',
      broker_failed: 'see: reelhost logs',
      socket_forbidden: null,
    }[broker.code];
    return [{ code: broker.code, message: `broker: ${broker.reason}`, fix: fix && adviceFor('broker', up, fix) }];
  }
  const troubles: Trouble[] = [...broker.faults];
  const isOrphaned = hasLeftBroker(up);
  if (isOrphaned) {
    const message = 'the broker has lost its host, and takes no new jobs';
    troubles.push({ code: 'up_killed', message, fix: UP_KILLED });
  }
  const { space, journal } = broker.stats ?? {};
  if (space?.low) {
    const message = `less than ${formatBytes(space.reserve_bytes)} are free on the disk of the state directory`;
    troubles.push({ code: 'disk_low', message, fix: 'free some space: until then no new work is taken' });
  }
  const degraded = journal?.degraded;
  if (degraded) {
    const message = `broker: ${degraded.message || degraded.code}`;
    const fix =
      degraded.code === 'disk_full'
        ? 'free some space on the disk of the state directory'
        : 'end the process that reads or replaced broker.sqlite; see the log of the broker';
    troubles.push({ code: 'journal_degraded', message, fix });
  }
  // Do not report `no_executor` while an executor waits for a pause to end before its first start.
  const isPostponed =
    (!work.isOpen && expectedExecutors(up, broker).some(({ phase }) => phase === 'standby')) ||
    up?.parts.some(({ executor }) => pauses.some((pause) => pausesExecutor(pause, executor)));
  if (broker.executors.length === 0 && broker.faults.length === 0 && !isPostponed && !isOrphaned) {
    const isKept = up?.alive === true && up.parts.some(({ name }) => /^(?:executor|task) /.test(name));
    const start = up?.alive === false ? UP_KILLED : 'start one: reelhost executor ffmpeg';
    const fix = isKept ? 'see: reelhost logs, reelhost doctor' : start;
    troubles.push({ code: 'no_executor', message: 'no executor is connected, so no work can be taken', fix });
  }
  return troubles;
}

/** Warns if the broker found its journal damaged or lost at its start. The warning lasts until the broker restarts. */
function lostJournalWarnings({ stats }: BrokerStatus, stateDir: string): Trouble[] {
  const journal = fieldsOf(stats?.journal);
  const setAside = textOf(journal['set_aside']);
  const reason = setAside ? `it was damaged, and is kept as ${setAside}` : textOf(journal['lost']);
  if (!reason) return [];
  const restore = `stop the host and restore ${stateDir} from a backup, or the journal from its broker.sqlite.rescued-* if there is one`;
  const fix = `submit the missing jobs again, or ${restore}; a restart of the broker clears this warning`;
  return [{ code: 'journal_lost', message: `the journal may have lost jobs: ${reason}`, fix }];
}

function journalWarnings({ stats }: BrokerStatus): Trouble[] {
  const size = stats?.journal.wal_bytes ?? 0;
  const limit = numberOf(stats?.limits['max_wal_bytes']) ?? Number.POSITIVE_INFINITY;
  if (size < limit * WAL_WARNING_SHARE) return [];
  const message = `the journal's log has grown to ${formatBytes(size)}; at ${formatBytes(limit)} no new work is taken`;
  return [{ code: 'journal_grows', message, fix: 'end the process that reads broker.sqlite (a copy, an SQL shell)' }];
}

/** Warns if ffmpeg runs without a sandbox, or may run in a weaker one because an executor's self-test timed out. */
function sandboxWarnings({ executors }: BrokerStatus): Trouble[] {
  const offers = executors.flatMap(({ name, tasks }) =>
    Object.values(tasks).map(({ attributes }) => ({
      missing: attributes['sandboxMissing'],
      restart: attributes['sandboxTimedOut'] === true ? restartAdvice(name) : undefined,
    })),
  );
  for (const { missing, restart } of offers) {
    if (!isFields(missing)) continue;
    const message = `no sandbox can start, so ffmpeg runs unconfined (${textOf(missing['reason'])})`;
    return [{ code: 'sandbox_none', message, fix: restart ?? `${textOf(missing['fix'])}; then restart reelhost` }];
  }
  const fix = offers.map(({ restart }) => restart).find(Boolean);
  const message = 'a self-test timed out, so ffmpeg may run in a weaker sandbox';
  return fix === undefined ? [] : [{ code: 'sandbox_timed_out', message, fix }];
}

/** Warns of jobs that will wait for ever unless somebody starts an executor for their task. */
function unservedWarnings(broker: BrokerStatus, up: Up, pauses: readonly NamedPause[]): Trouble[] {
  const { activity, executors } = broker;
  const unserved = (activity?.awaited ?? []).filter(
    (task) => !executors.some(({ tasks }) => Object.hasOwn(tasks, task)),
  );
  // A host without any executor already reports that as a problem.
  if (unserved.length === 0 || executors.length === 0) return [];
  const message = `jobs wait for ${unserved.join(', ')}, but no connected executor serves that`;
  const loading = expectedExecutors(up, broker);
  const names = loading.map(({ executor }) => executor).join(', ');
  const forLoading = loading.every(({ crashed }) => crashed)
    ? `see why ${names} failed`
    : `wait for ${names} to connect`;
  // Advise adding the ffmpeg executor if encodes wait and the configuration has none. Such encodes may be left over
  // from an on-demand host, which runs ffmpeg without an `[[executor]]` table.
  const lacksFfmpeg = up?.alive === true && !up.parts.some(({ executor }) => executor?.startsWith('ffmpeg'));
  const forMissing =
    lacksFfmpeg && unserved.includes(LOCAL_RUN_TASK)
      ? 'add [[executor]] name = "ffmpeg" to the configuration and run "reelhost reload"'
      : 'start the executor for it';
  const unknown = pauses.filter(
    (pause) => pause.kind === 'executor' && !executors.some(({ name }) => pausesExecutor(pause, name)),
  );
  const forPaused = unknown.length > 0 && `resume ${unknown.map(labelOf).join(' or ')}, whose tasks are not known yet`;
  const advice = forPaused || (loading.length > 0 ? forLoading : forMissing);
  return [{ code: 'task_unserved', message, fix: `${advice}, or cancel them: reelhost jobs` }];
}

/** The fix for each state of the bridge that does not resolve itself. */
const BRIDGE_FIXES: Readonly<Record<string, string>> = {
  clock_skew: 'enable time synchronisation: timedatectl set-ntp true',
  revoked:
    'pair again: reelhost join (a reelhost gateway must invite you first); "reelhost doctor" shows id and key to compare',
  update_required: `update it; ${INSTALL_HINT}`,
  incompatible: `update it; ${INSTALL_HINT}`,
  identity_conflict: 'give each host its own device key: reelhost device init',
};

function bridgeTroubles(part: BridgeName, bridge: BridgeStatus, up: Up): Trouble[] {
  if (bridge.unreadable !== null) return [{ code: `${part}_status_unreadable`, message: bridge.unreadable, fix: null }];
  if (!bridge.alive) {
    // Report a stopped bridge only if this host should have one: the running `up` supervises it or, without `up`, a
    // bridge has run here before. Otherwise the host is meant for local jobs only.
    const isWanted = up?.alive === true ? up.parts.some(({ name }) => name === part) : bridge.pid !== null;
    if (!isWanted) return [];
    const fix = adviceFor(part, up, `start it: reelhost up, or reelhost ${part} …`);
    return [{ code: `${part}_not_running`, message: `${part}: not running`, fix }];
  }
  if (bridge.stuck) {
    const message = `${part}: process ${bridge.pid} runs but does not report its status`;
    return [{ code: `${part}_stuck`, message, fix: 'see: reelhost logs; restart it if this persists' }];
  }
  // Skip `disk_low`, because the broker already reports low disk space as a problem.
  if (bridge.healthy || bridge.state === 'disk_low') return [];
  const { state, reason, fix } = bridge;
  return [
    { code: `${part}_${state}`, message: `${part}: ${reason ?? state}`, fix: fix ?? BRIDGE_FIXES[state ?? ''] ?? null },
  ];
}
