/**
 * Handles an earlier `reelhost up` on the same state directory. If it still runs, this one refuses to start, unless the
 * earlier one is an on-demand host, which is stopped. If it was killed, the processes that it has left are ended.
 */

import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { askToStop } from '../../client/host/requests.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import { loadSqlite } from '../../client/state-dir/lock-database.js';
import { isUpAlive, isUpIdentified, readUpStatus } from '../../client/state-dir/status-file.js';
import type { UpConfig } from '../../config/config.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import { defaultStateDir, notedSocket } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { endLeftParts } from './left-parts.js';
import { endLeftResidents } from './resident-process.js';

/** How long to wait for the status file of a host that holds the lock. */
const NAMED_WITHIN_MS = 30_000;
const POLL_MS = 50;

/**
 * Locks the state directory for this process, and ends the processes that a killed `up` has left. The caller must keep
 * the returned lock until the host has stopped.
 * @throws CommandError alreadyRunning if an earlier `up` still runs
 */
export async function takeOver(config: UpConfig, log: UpLog): Promise<LifeLock> {
  const { stateDir, file, socket } = config;
  const open = await loadSqlite();
  const running = (pid: number | null): CommandError =>
    new CommandError(ExitCode.alreadyRunning, `reelhost up is already running on ${stateDir} (process ${pid})`);
  for (let until = Date.now() + NAMED_WITHIN_MS; ; await wait(POLL_MS)) {
    if (file !== LOCAL_HOST) {
      // Also stop an on-demand host that uses our socket but runs in the default state directory. It is older than
      // the configuration's `state_dir`, or was started without that configuration.
      const usual = defaultStateDir();
      if (usual !== stateDir && notedSocket(usual) === socket) await endOnDemandHost(usual, log);
      if (await endOnDemandHost(stateDir, log)) until = Date.now() + NAMED_WITHIN_MS;
    }
    // Check the status file first, because earlier releases take no lock. If it does not identify a running process,
    // the lock decides, so a stale file never prevents a start.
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
      // Another host holds the lock and is still starting. Unless we are an on-demand host ourselves, retry until its
      // status file shows whether it is an on-demand host, which must be stopped.
      if (file === LOCAL_HOST || Date.now() > until) throw running(error.pid);
    }
  }
}

/** Stops an on-demand host as `reelhost stop` does, so that no job is lost. Returns false if none runs. */
async function endOnDemandHost(stateDir: string, log: UpLog): Promise<boolean> {
  const host = readUpStatus(stateDir);
  if (host?.config !== LOCAL_HOST || !isUpIdentified(host)) return false;
  log('info', 'up.ends_predecessor', { parts: [LOCAL_HOST] });
  await askToStop(stateDir, host, { type: 'stop', by: 'reelhost up' });
  for (let isLogged = false; isUpAlive(host); await wait(POLL_MS)) {
    const jobs = readUpStatus(stateDir)?.parts.flatMap(({ leavesAfter }) => leavesAfter ?? []) ?? [];
    if (isLogged || jobs.length === 0) continue;
    isLogged = true;
    log('info', 'up.awaits_predecessor', { jobs });
  }
  return true;
}
