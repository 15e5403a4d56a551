/**
 * Wires the broker's components together and runs them. A start opens the journal, restores the state, removes orphaned
 * session directories and opens the socket. The socket opens last, so no client meets a half-started broker. A stop
 * closes the listening sockets, commits the last batch and closes the journal.
 */

import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import type { LifeLock } from '@reelhost/daemon/fs/life-lock';
import { LOGIN_SOCKET_VARIABLE } from '@reelhost/daemon/host/login-socket';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { endingMarkerOf, endingSince } from '@reelhost/daemon/output/ending-marker';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { type NamedPause, readNamedPauses, removeEndedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { readGate, recordPauseEnd, watchGateFiles } from '@reelhost/daemon/pauses/work-gate';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { Refusal } from '@reelhost/daemon/process/refusal';
import type { SocketPlace } from '@reelhost/protocol';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { Engine, type Input, type Settings, type World } from './core/index.js';
import { Driver } from './driver.js';
import { now, SystemEntropy } from './entropy.js';
import { diskGuard, spaceMeter, spaceShortage } from './guards/disk-guard.js';
import { EvictionLog } from './guards/eviction-log.js';
import { Degradation, Housekeeping } from './guards/housekeeping.js';
import { JournalGuard, retention, walGuard } from './guards/journal-guard.js';
import { lockGuard, socketGuard } from './guards/socket-guard.js';
import { startHostClock } from './host-clock.js';
import { hostProcesses } from './host-processes.js';
import { Maintenance } from './journal/maintenance.js';
import { closeJournal, isDamage, markDamaged, type OpenedJournal, openJournal } from './journal/opening.js';
import type { BrokerOptions } from './options.js';
import { ExecutorSockets, firstPolicy, type Privacy, readPolicyFile } from './policy-file.js';
import { LoginSockets } from './socket/login-sockets.js';
import { canLookUpPeers, PeerLookups } from './socket/peer-lookups.js';
import { connectionLimit, PRIVATE_MODE, SocketServer } from './socket/server.js';
import { AddressNote } from './state/address-note.js';
import { CommandOrders } from './state/command-orders.js';
import { migrateEncodeLogs } from './state/old-encode-logs.js';
import { OutputStore } from './state/output-store.js';
import { SessionDirectories } from './state/session-directories.js';
import { SpaceReserve } from './state/space-reserve.js';

/** The disk space that must be free in addition to the reserve file before the broker accepts new work again. */
const RESERVE_MARGIN_BYTES = 1_048_576;
const REPORTS_POLL_MS = 50;
const SPACE_RETRY_MS = 3000;
/** How many connections beyond `max_connections` may be open while the broker closes others. Any more are dropped. */
const LEAVING_CONNECTIONS = 8;

export interface StopSignals {
  /** Resolves with the name of the signal, such as SIGTERM, that tells the broker to stop. */
  readonly stopRequested: Promise<string>;
  /** Resolves when the supervisor has died. */
  readonly parentGone: Promise<void>;
}

/** Serves until a stop or a fatal error and returns the exit code. The caller holds the locks. */
export async function serveLocked(
  options: BrokerOptions,
  log: Logger,
  socketLocation: SocketPlace,
  stateDirectory: string,
  locks: LifeLock[],
  { stopRequested, parentGone }: StopSignals,
): Promise<number> {
  const policy = firstPolicy(options.policy, socketLocation.path);
  const lacksLookup = options.socketMode !== PRIVATE_MODE && !canLookUpPeers(log);
  const { spaceReserveBytes, hostReserveBytes } = options.settings;
  const cache = new SourceCacheFolder(stateDirectory);
  const reserve = new SpaceReserve(join(stateDirectory, 'space-reserve'), spaceReserveBytes, RESERVE_MARGIN_BYTES, () =>
    cache.evictForSpace(Math.max(hostReserveBytes, spaceReserveBytes + RESERVE_MARGIN_BYTES)),
  );
  const opened = await openWithSpace(stateDirectory, options, reserve, log, Promise.race([stopRequested, parentGone]));
  if (opened === null) return 0;
  const { journal } = opened;
  if (opened.setAside !== null) log.error({ event: 'journal.set_aside', path: opened.setAside });
  if (opened.lost !== null) log.error({ event: 'journal.lost', path: opened.path, ...opened.lost });
  const directories = new SessionDirectories(stateDirectory, hostReserveBytes);
  const orders: CommandOrders = new CommandOrders(stateDirectory, journal, log, () => engine.view);
  const settings = { ...options.settings, maxConnections: connectionLimit(options.settings.maxConnections) };
  let knownPauses: readonly NamedPause[] = [];
  const readPauses = (): readonly NamedPause[] => {
    knownPauses = readNamedPauses(stateDirectory, knownPauses);
    return knownPauses;
  };
  const engine = createEngine(settings, opened, directories, {
    policy,
    hostClockMs: startHostClock(stateDirectory, log),
    takeClaim: (jobId) => orders.takeClaim(jobId),
    copyOrder: (orderId, jobId) => orders.copy(orderId, jobId),
    endingMarkerOf: (jobId) => endingMarkerOf(outputDirOf(stateDirectory), jobId),
    hasEndingMarker: (jobId) => endingSince(outputDirOf(stateDirectory), jobId) !== undefined,
    isPaused: () => !readGate(stateDirectory).isOpen,
    pauses: readPauses,
    reloadPolicy: () => {
      const next = readPolicyFile(options.policy, socketLocation.path);
      if (typeof next === 'string') return next;
      executorSockets.follow(next).catch((error: Error) => log.error({ event: 'socket.lost', reason: error.message }));
      loginSockets?.follow(next);
      return next;
    },
  });
  let broken: (code: number) => void = () => undefined;
  const fatalExit = new Promise<number>((resolve) => {
    broken = resolve;
  });
  const onBroken = (error: unknown): void => {
    // A `Refusal` means that the journal was moved, or that another broker has taken it over.
    if (error instanceof Refusal) {
      log.fatal({ event: error.code, path: opened.path, reason: error.message });
      return broken(error.code === 'journal.moved' ? ExitCode.tryAgain : ExitCode.alreadyRunning);
    }
    if (isDamage(error)) markDamaged(opened.path);
    log.fatal({ event: 'broker.broken', damaged: isDamage(error), reason: (error as Error).stack ?? String(error) });
    broken(isDamage(error) ? ExitCode.tryAgain : ExitCode.unexpected);
  };
  const take = (input: Input): void => driver.take(input);
  const degradation = new Degradation(take, log);
  const knownJobs = {
    running: () => new Map([...engine.view.executions].map(([id, { job }]) => [id, job.id])),
    isKept: (id: string) => journal.findJob(id) !== null,
    isRemoved: (id: string) => journal.findJob(id) === 'expired',
    isNeeded: (id: string) => journal.dependentsOf(id).length > 0 || journal.mayBeReplayed(id),
    mayBeRead: (id: string) => {
      const job = journal.findJob(id);
      const parent = job === null || job === 'expired' ? undefined : job.step?.parent;
      return [...engine.view.executions.values()].some((execution) => execution.job.id === parent);
    },
  };
  const output = new OutputStore(outputDirOf(stateDirectory), settings, knownJobs, log);
  const housekeeping = new Housekeeping(() => engine.view.executions.size > 0 || degradation.isDegraded);
  const driver = new Driver({
    engine,
    housekeeping,
    settings,
    journal,
    directories,
    orders,
    output,
    log,
    onCommitFailed: (error) => {
      if (!isDiskError(error)) throw error;
      const { code, message } = error as NodeJS.ErrnoException;
      const released = reserve.release();
      degradation.report('disk', code === 'SQLITE_FULL' ? spaceShortage(reserve) : { code: 'journal_error', message });
      return released;
    },
    onBroken,
  });
  const lookups = new PeerLookups(log);
  const serverAt = (path: string, executorSocket?: string, privacy?: Privacy): SocketServer =>
    new SocketServer(
      path,
      privacy === true || (privacy === 'auto' && lacksLookup) ? PRIVATE_MODE : options.socketMode,
      settings.maxConnections + LEAVING_CONNECTIONS,
      (socket, foreignTest) => {
        const peer = foreignTest && lookups.identify(socket, foreignTest);
        driver.accept(socket.resume(), executorSocket, peer?.isForeign ?? false, peer?.uid);
      },
      () => log.warn({ event: 'peer.refused', reason: 'too_many_connections' }),
      // Whether to listen on the owner's socket (`PATH.me`) too. A shared socket needs it. So does an executor's
      // socket with a `private_socket` setting, because a wrapper around the executor may append `.me` to the path.
      privacy !== undefined || options.socketMode !== PRIVATE_MODE,
    );
  const server = serverAt(socketLocation.path);
  const loginSocket = process.env[LOGIN_SOCKET_VARIABLE];
  const loginSockets: LoginSockets | undefined = loginSocket
    ? new LoginSockets(loginSocket, socketLocation.path, serverAt, log)
    : undefined;
  const isLocked = (): boolean => locks[0]?.inPlace === true;
  const executorSockets = new ExecutorSockets((path, privacy) => serverAt(path, path, privacy), isLocked, log);
  const journalGuard = new JournalGuard(opened, degradation, log, onBroken);
  const { retainHours, retainJobs, retainMib } = settings;
  const kept = { maxAgeMs: retainHours * 3_600_000, maxJobs: retainJobs, maxBytes: retainMib * 1_048_576 };
  const forget = (id: string, task: string): void => {
    orders.forget(id, task);
    output.changed(id);
  };
  const evictions = new EvictionLog(log);
  const maintenance = new Maintenance(journal.database, kept, journal.jobCounts, forget, {
    owedOutcomes: engine.view.owedOutcomes,
    onEvicted: (limit, jobs) => evictions.add(limit, jobs),
    onVacuumed: () => shrinkWal(),
  });
  const shrinkWal = (): void => {
    try {
      maintenance.truncateWal();
    } catch (error) {
      log.debug({ event: 'journal.checkpoint_failed', reason: (error as Error).message });
    }
    journalGuard.noteUse();
  };
  const walWatch = walGuard(`${opened.path}-wal`, settings.maxWalBytes, shrinkWal, degradation);
  const spaceWatch = spaceMeter(reserve, take, log);
  const maintenanceTasks = [
    journalGuard,
    walWatch,
    spaceWatch,
    diskGuard(reserve, degradation, shrinkWal),
    retention(maintenance, stateDirectory, degradation, log),
    evictions,
    lockGuard(locks, log),
    socketGuard(server, isLocked, log),
    ...(loginSockets ? [loginSockets] : []),
    executorSockets,
    orders,
    // A temporary broker does not know the host's limits, so it must not trim job output.
    ...(options.borrow ? [] : [output]),
  ];
  const address = new AddressNote(stateDirectory, log);
  let endGateWatch = (): void => undefined;
  try {
    if (reserve.missingBytes() > 0) degradation.report('disk', spaceShortage(reserve));
    spaceWatch.run();
    if (!options.borrow) address.draft(socketLocation.path, loginSocket);
    journalGuard.noteUse();
    // Remove unused order files before `restore`, which starts the deadline for executors to reconnect, because the
    // removal can be slow. Pass the journal's state, because the core is still empty.
    orders.sweep(opened.state);
    migrateEncodeLogs(stateDirectory, journal, hostReserveBytes).catch((error: Error) =>
      log.warn({ event: 'output.upkeep_failed', reason: error.message }),
    );
    try {
      // The time that executors have to reconnect begins here, so the rest of the start must not wait for a flush.
      engine.restore(opened.state, options.borrow, now());
    } catch (error) {
      // The stored state is unusable. If the journal is damaged, the next start sets it aside.
      onBroken(error);
      return await fatalExit;
    }
    if (options.borrow) take({ kind: 'drain' });
    driver.plan();
    const unclosed = new Set(opened.state.sessions.map(({ id }) => id));
    const swept = directories.sweep((id) => unclosed.has(id), `${opened.generation}`);
    if (swept.directories > 0) log.info({ event: 'sessions.swept', directories: swept.directories });
    if (!options.borrow) output.open();
    await executorSockets.follow(policy);
    await server.listen();
    address.publish();
    await loginSockets?.listen(policy);
    journal.onGrown = () => void walWatch.run();
    housekeeping.start(maintenanceTasks);
    endGateWatch = watchGateFiles(
      () => stateDirectory,
      () => {
        const gate = readGate(stateDirectory);
        recordPauseEnd(stateDirectory);
        const named = readPauses();
        removeEndedPauses(stateDirectory);
        const { isPaused, pauses } = engine.view;
        if (gate.isOpen === isPaused || !isDeepStrictEqual(named, pauses)) take({ kind: 'gateChanged' });
        return { ...gate, named };
      },
    );
    log.info({
      event: 'broker.ready',
      socket: loginSocket || socketLocation.path,
      stateDir: stateDirectory,
      durability: options.durability,
      ...{ instance: opened.instance, generation: opened.generation },
      ...{ unfinishedJobs: opened.state.jobs.length, sessions: opened.state.sessions.length },
    });
    const orphaned = parentGone.then(async () => {
      // The dead supervisor's executors are stopping too. Keep running, to record the jobs that end in their grace
      // period.
      if (!options.borrow) await awaitExecutorReports(engine, take, log);
      return 'parent_gone';
    });
    const ended = await Promise.race([stopRequested, fatalExit, orphaned]);
    if (typeof ended === 'number') return ended;
    log.info({ event: 'broker.stopping', signal: ended });
    server.close();
    loginSockets?.close();
    executorSockets.close();
    await driver.stop();
    log.info({ event: 'broker.stopped' });
    return 0;
  } finally {
    housekeeping.stop();
    address.discardDraft();
    endGateWatch();
    output.close();
    server.close();
    loginSockets?.close();
    executorSockets.close();
    driver.abandon();
    const rescued = closeJournal(opened, journalGuard.inPlace, stampOf(new Date()));
    if (rescued !== null) log.error({ event: 'journal.rescued', path: rescued });
  }
}

/**
 * Stops the broker from starting jobs, and waits until the host's configured executors have reported the end of their
 * running jobs. It does not wait for executors that are disconnected or not named in the policy.
 */
async function awaitExecutorReports({ view }: Engine, take: (input: Input) => void, log: Logger): Promise<void> {
  const pendingReports = (): number =>
    [...view.executions.values()].filter(({ phase, terms }) => phase !== 'detached' && terms.name !== null).length;
  take({ kind: 'drain' });
  if (pendingReports() > 0) log.warn({ event: 'broker.orphaned', jobs: pendingReports() });
  while (pendingReports() > 0) await delay(REPORTS_POLL_MS, undefined, { ref: false });
}

/** Opens the journal, and waits for space on a full disk. Returns null if the broker is stopped while it waits. */
async function openWithSpace(
  stateDirectory: string,
  options: BrokerOptions,
  reserve: SpaceReserve,
  log: Logger,
  stopRequested: Promise<unknown>,
): Promise<OpenedJournal | null> {
  for (let hasLogged = false; ; hasLogged = true) {
    try {
      return openJournal(stateDirectory, options.durability, stampOf(new Date()));
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      if (reserve.release()) continue;
      const missingBytes = reserve.missingBytes();
      if (!hasLogged) log.error({ event: 'broker.waiting_for_space', stateDir: stateDirectory, missingBytes });
      const waited = await Promise.race([stopRequested, delay(SPACE_RETRY_MS, null)]);
      if (waited !== null) return null;
    }
  }
}

/** Formats a date as a UTC timestamp for file names, such as 20260101T120000Z. */
function stampOf(date: Date): string {
  return date.toISOString().replace(/[-:]|\.\d+/g, '');
}

/** Whether an error may be temporary, so that a retry can help: no space, a locked file or a failing disk. */
function isDiskError(error: unknown): boolean {
  return /^SQLITE_(FULL|IOERR|BUSY|LOCKED|READONLY|NOMEM|CANTOPEN)/.test((error as NodeJS.ErrnoException).code ?? '');
}

function isOutOfSpace(error: unknown): boolean {
  if (fullDiskCode(error) !== undefined) return true;
  return /^(SQLITE_FULL|SQLITE_IOERR_(SHMSIZE|WRITE))$/.test((error as NodeJS.ErrnoException).code ?? '');
}

/** Creates the core, with its access to the journal and the host. */
export function createEngine(
  settings: Settings,
  opened: Omit<OpenedJournal, 'mark'>,
  directories: SessionDirectories,
  rules: Pick<
    World,
    | 'policy'
    | 'hostClockMs'
    | 'reloadPolicy'
    | 'isPaused'
    | 'pauses'
    | 'takeClaim'
    | 'copyOrder'
    | 'hasEndingMarker'
    | 'endingMarkerOf'
  > = {
    hostClockMs: 0,
    policy: {},
    reloadPolicy: () => ({}),
    isPaused: () => false,
    pauses: () => [],
    takeClaim: () => false,
    copyOrder: () => undefined,
    hasEndingMarker: () => false,
    endingMarkerOf: () => '',
  },
): Engine {
  const { journal, path, instance, generation, nextSeq, setAside, lost } = opened;
  const sizeOf = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  const world = {
    facts: () => ({
      durability: journal.durability,
      bytes: sizeOf(path),
      wal_bytes: sizeOf(`${path}-wal`),
      finished: journal.jobCounts.byState(),
      finishedSteps: journal.jobCounts.stepsByState(),
      set_aside: setAside,
      lost: lost?.reason ?? null,
    }),
    processes: hostProcesses(),
    umask: process.umask(),
    ...rules,
    makeDirectory: (sessionId: string) => directories.make(sessionId),
    hasPins: (sessionId: string) => directories.hasPins(sessionId),
  };
  const identity = { version: ownVersion(import.meta.url), instance, generation, sessionsDir: directories.root };
  return new Engine(settings, identity, journal, world, new SystemEntropy(), nextSeq, now());
}
