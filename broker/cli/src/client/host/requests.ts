/**
 * Carries requests from a command to `reelhost up`. The command writes `<id>.request` into a private folder and sends
 * SIGUSR2, and `up` writes `<id>.reply`. This works while the broker is down, and access to the broker's socket does
 * not let an executor send such requests.
 */

import { randomUUID } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { processMark } from '@reelhost/daemon/platform/processes';
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import { changedFile } from '../../config/config-source.js';
import type { HostPaths } from '../../config/paths.js';
import { CommandError, ExitCode, type ExitCodeValue } from '../../exit-codes.js';
import { NOTE_AFTER_MS, noteBrokerWait } from '../connect/next-broker.js';
import { HostTooOld } from '../connect/older-host.js';
import { refuseOldHost } from '../health/broker-status.js';
import type { UpLog } from '../state-dir/host-log.js';
import { isUpAlive, isUpStopping, readUpStatus, signalUp, type UpStatus } from '../state-dir/status-file.js';
import type { Patience } from './patience.js';

const POLL_MS = 25;
const REPLY_WITHIN_MS = 60_000;

export type UpRequest =
  | { readonly type: 'reload' }
  /**
   * Recomputes the list of components from the loaded configuration. It is sent for a host's first queued command, so
   * that `up` adds the components that run such commands.
   */
  | { readonly type: 'replan' }
  | { readonly type: 'restart'; readonly name: string; readonly patience: Patience }
  /** Starts a component that is on standby, or makes a running one retry after a fault. */
  | { readonly type: 'wake'; readonly name: string }
  /** Stops the host as Ctrl-C does. `by` names the requesting command. */
  | { readonly type: 'stop'; readonly by: string }
  | { readonly type: 'drain' };

/** The components that a request affects, by name. `applied` lists the settings that needed no restart. */
export type UpChanges = Readonly<Record<'started' | 'restarted' | 'stopped' | 'applied', readonly string[]>>;

export const NO_CHANGES: UpChanges = { started: [], restarted: [], stopped: [], applied: [] };

export type Reply = { readonly changes: UpChanges } | { readonly code: ExitCodeValue; readonly message: string };

/**
 * Sends a request to `up` and waits for the reply.
 * @throws CommandError the error that `up` replied with; notRunning if `up` has exited; unhealthy if no reply comes
 */
export async function askUp(
  stateDir: string,
  up: UpStatus,
  request: UpRequest,
  withinMs = REPLY_WITHIN_MS,
): Promise<UpChanges> {
  // An `up` whose status file lacks `stopping` is too old to take requests, and SIGUSR2 would kill it.
  if (up.stopping === undefined) throw new HostTooOld();
  const file = send(stateDir, up, request);
  try {
    for (const until = Date.now() + withinMs; Date.now() < until; await wait(POLL_MS)) {
      const wasAlive = isUpAlive(up);
      if (existsSync(`${file}.reply`)) {
        const reply = JSON.parse(readFileSync(`${file}.reply`, 'utf8')) as Reply;
        if ('changes' in reply) return reply.changes;
        throw new CommandError(reply.code, reply.message);
      }
      if (!wasAlive) throw new CommandError(ExitCode.notRunning, 'the host has just stopped');
    }
    throw new CommandError(ExitCode.unhealthy, `reelhost up (process ${up.pid}) does not answer; see: reelhost logs`);
  } finally {
    withdraw(file);
  }
}

/**
 * Like {@link askUp}, for a command that submits jobs. It waits as long as for a broker on a slow disk, because `up`
 * flushes a new policy to disk before it replies.
 */
export async function askUpWithLongTimeout(stateDir: string, up: UpStatus, request: UpRequest): Promise<void> {
  const timer = setTimeout(() => noteBrokerWait('the host is still applying its configuration'), NOTE_AFTER_MS);
  await askUp(stateDir, up, request, MAX_DISK_WAIT_MS).finally(() => clearTimeout(timer));
}

/** Writes a request and signals `up`. @returns the path of the request and its reply, without the suffix */
function send(stateDir: string, up: UpStatus, request: UpRequest): string {
  const file = join(stateDir, HOST_FILES.upRequests, randomUUID());
  try {
    writeFileSync(file, JSON.stringify({ ...request, to: up.mark }));
    // Make the file readable by all, because the host's user must be able to read a request that root has written.
    chmodSync(file, 0o644);
    renameSync(file, `${file}.request`);
    signalUp(up, 'SIGUSR2');
    return file;
  } catch (error) {
    withdraw(file);
    throw error;
  }
}

function withdraw(file: string): void {
  for (const suffix of ['', '.request', '.reply']) rmSync(`${file}${suffix}`, { force: true });
}

/**
 * Begins a graceful stop. Unlike a second signal, a second request does not force the stop.
 * @returns false if the host was already stopping
 * @throws CommandError
 */
export async function askToStop(
  stateDir: string,
  up: UpStatus,
  request: Extract<UpRequest, { type: 'stop' | 'drain' }>,
): Promise<boolean> {
  if (isUpStopping(readUpStatus(stateDir))) return false;
  if (request.type === 'drain' ? up.stopping !== undefined : up.takesStop === true) {
    try {
      // Do not wait for a reply to `stop`, so that it works like a signal: a frozen `up` finds the request once it
      // resumes.
      if (request.type === 'stop') send(stateDir, up, request);
      else await askUp(stateDir, up, request);
      return true;
    } catch (error) {
      if (error instanceof CommandError && error.code === ExitCode.notRunning) return false;
      if (error instanceof CommandError || request.type === 'drain') throw error;
    }
  }
  // Fall back to a signal if the host is too old for the request, or the request cannot be written, as on a full disk.
  signalUp(up, 'SIGINT');
  return true;
}

/** Makes a host reload if its configuration file has changed. @throws CommandError badConfig if the file is invalid */
export async function reloadIfChanged(
  { stateDir, socket }: Pick<HostPaths, 'stateDir' | 'socket'>,
  up: UpStatus,
): Promise<void> {
  if (up.source === undefined || up.stopping === true || !isUpAlive(up) || !changedFile(up.source)) return;
  await refuseOldHost(socket);
  await askUpWithLongTimeout(stateDir, up, { type: 'reload' });
}

/** Answers requests one at a time, for as long as the process lives. */
export function serveRequests(stateDir: string, log: UpLog, handle: (request: UpRequest) => Promise<UpChanges>): void {
  const folder = join(stateDir, HOST_FILES.upRequests);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { mode: 0o700 });
  const mark = processMark(process.pid);
  const answer = async (file: string): Promise<Reply> => {
    try {
      const request = JSON.parse(readFileSync(file, 'utf8')) as UpRequest & { readonly to?: string };
      // Reject a request that is addressed to an earlier `up`. A slow command may write one after the host has
      // restarted.
      if (request.to !== undefined && request.to !== mark)
        throw new CommandError(ExitCode.notRunning, 'the host has just stopped');
      return { changes: await handle(request) };
    } catch (error) {
      return {
        code: error instanceof CommandError ? error.code : ExitCode.unexpected,
        message: (error as Error).message,
      };
    } finally {
      rmSync(file, { force: true });
    }
  };
  const answerAll = async (): Promise<void> => {
    for (const name of readdirSync(folder).filter((each) => each.endsWith('.request'))) {
      writeWhole(join(folder, name.replace('.request', '.reply')), JSON.stringify(await answer(join(folder, name))), {
        flush: false,
      });
    }
  };
  let queue = Promise.resolve();
  process.on('SIGUSR2', () => {
    queue = queue.then(answerAll).catch(({ message }: Error) => log('warn', 'up.request_failed', { reason: message }));
  });
}
