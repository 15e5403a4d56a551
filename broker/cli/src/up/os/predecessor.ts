/**
 * Handles an earlier `reelhost up` on the same state directory. If it still runs, this one refuses to start. If it was
 * killed, its parts may still be stopping and hold the locks. They are asked to stop again, and then killed. No work is
 * lost, because every part keeps its state on disk. The host that `reelhost run` started makes way. A process that only
 * has the same id is never touched.
 */

import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { HOST_FILES } from '@reelhost/daemon/host-files';
import { LifeLock, LockedError } from '@reelhost/daemon/life-lock';
import { processMark } from '@reelhost/daemon/processes';
import { askToStop } from '../../client/host/requests.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import { loadSqlite } from '../../client/state-dir/lock-database.js';
import { isUpAlive, isUpIdentified, readUpStatus, type UpStatus } from '../../client/state-dir/status-file.js';
import type { UpConfig } from '../../config/config.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import { defaultStateDir, notedSocket } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { endLeftResidents } from './resident-process.js';

/** Longest time for the parts of a killed predecessor, in milliseconds. */
const HURRY_MS = 5_000;
/** Longest time from a host's lock to its status file. */
const NAMED_WITHIN_MS = 30_000;
const LOOK_EVERY_MS = 50;

/**
 * Takes the state directory for this process. Keep the lock until the end.
 * @throws CommandError alreadyRunning when the predecessor lives
 */
export async function takeOver(config: UpConfig, log: UpLog): Promise<LifeLock> {
  const { stateDir, file, socket } = config;
  const open = await loadSqlite();
  const running = (pid: number | null): CommandError =>
    new CommandError(ExitCode.alreadyRunning, `reelhost up is already running on ${stateDir} (process ${pid})`);
  for (let until = Date.now() + NAMED_WITHIN_MS; ; await wait(LOOK_EVERY_MS)) {
    if (file !== LOCAL_HOST) {
      // A command that does not know of `state_dir` starts its host in the default one.
      const usual = defaultStateDir();
      if (usual !== stateDir && notedSocket(usual) === socket) await endOnDemandHost(usual, log);
      if (await endOnDemandHost(stateDir, log)) until = Date.now() + NAMED_WITHIN_MS;
    }
    // Earlier releases take no lock. When in doubt the lock decides, so a stale file never prevents a start.
    const before = readUpStatus(stateDir);
    if (before !== null && isUpIdentified(before)) {
      if (before.config === LOCAL_HOST && file !== LOCAL_HOST) continue;
      throw running(before.pid);
    }
    try {
      const lock = LifeLock.take(join(stateDir, HOST_FILES.upLock), open);
      if (before !== null) {
        await endLeftParts(before, log);
        await endLeftResidents(stateDir);
      }
      return lock;
    } catch (error) {
      if (!(error instanceof LockedError)) throw error;
      // Another host is starting. Its status file will say whether it must make way.
      if (file === LOCAL_HOST || Date.now() > until) throw running(error.pid);
    }
  }
}

/** Stops it as `reelhost stop` does, so no job is lost. False if none runs. */
async function endOnDemandHost(stateDir: string, log: UpLog): Promise<boolean> {
  const host = readUpStatus(stateDir);
  if (host?.config !== LOCAL_HOST || !isUpIdentified(host)) return false;
  log('info', 'up.ends_predecessor', { parts: [LOCAL_HOST] });
  await askToStop(stateDir, host, { type: 'stop', by: 'reelhost up' });
  for (let isTold = false; isUpAlive(host); await wait(LOOK_EVERY_MS)) {
    const jobs = readUpStatus(stateDir)?.parts.flatMap(({ leavesAfter }) => leavesAfter ?? []) ?? [];
    if (isTold || jobs.length === 0) continue;
    isTold = true;
    log('info', 'up.awaits_predecessor', { jobs });
  }
  return true;
}

async function endLeftParts(before: UpStatus, log: UpLog): Promise<void> {
  const left = before.parts.flatMap(({ name, pid, mark }) =>
    pid === null || mark === null ? [] : [{ name, pid, mark }],
  );
  const lives = ({ pid, mark }: { pid: number; mark: string }): boolean => processMark(pid) === mark;
  const parts = left.filter(lives);
  if (parts.length === 0) return;
  log('warn', 'up.ends_predecessor', { parts: parts.map(({ name }) => name) });
  // The broker goes last, to record what the executors report as they stop.
  for (const isBroker of [false, true])
    await endParts(
      parts.filter(({ name }) => (name === 'broker') === isBroker),
      lives,
    );
}

async function endParts<Part extends { readonly pid: number }>(
  parts: readonly Part[],
  lives: (part: Part) => boolean,
): Promise<void> {
  for (const part of parts.filter(lives)) signal(part.pid, 'SIGTERM');
  const until = Date.now() + HURRY_MS;
  while (parts.some(lives) && Date.now() < until) await wait(LOOK_EVERY_MS);
  for (const part of parts.filter(lives)) signal(-part.pid, 'SIGKILL');
  while (parts.some(lives) && Date.now() < until + HURRY_MS) await wait(LOOK_EVERY_MS);
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It ended by itself in the meantime.
  }
}
