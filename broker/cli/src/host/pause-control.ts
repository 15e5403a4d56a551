/**
 * Pauses and resumes a host, and prints nothing. The request is a file in the state directory, so it works while the
 * host is down and survives restarts.
 */
import { existsSync, statSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { MAX_NOTE_CHARS } from '@reelhost/daemon/host/host-files';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { refuseOldHost, rereadGate } from '../client/health/broker-status.js';
import { locateNamedHost } from '../client/host/locate-host.js';
import { readLiveBridges } from '../client/state-dir/bridge-status.js';
import { isOtherUsersHost, isOtherUsersSharedSocket } from '../client/state-dir/member-view.js';
import { type PauseChange, writePause } from '../client/state-dir/work-gate.js';
import { configuredStateDir, type PathOptions, type RunningHost, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';

const HEARD_WITHIN_MS = 5_000;
const POLL_MS = 100;

/** Whether the bridges have acknowledged the change. `silent` means that one runs, but has not done so in time. */
export type Heard = 'yes' | 'not-running' | 'silent';

/**
 * Finds the host to pause or resume. Its state directory must exist, unless a flag or the configuration names it.
 * @param mayBeNew accepts a default directory that does not exist yet
 * @throws CommandError
 */
export async function findHost(given: PathOptions, mayBeNew = false): Promise<RunningHost> {
  const options = await locateNamedHost(given);
  const host = runningHost(options);
  refuseMember(host);
  const isNamed = options.stateDir !== undefined || configuredStateDir(host.config) === host.stateDir;
  if (isNamed || (mayBeNew && host.hint === null) || existsSync(host.stateDir)) return host;
  const advice = host.hint ?? 'name the state directory of yours with --state-dir';
  throw new CommandError(ExitCode.notRunning, `no host has run here yet (${host.stateDir} does not exist): ${advice}`);
}

/** @throws CommandError unhealthy for a member of a shared socket, who must not be told to take the state directory */
function refuseMember({ stateDir, publicSocket }: RunningHost): void {
  if (!isOtherUsersSharedSocket(publicSocket)) return;
  const isOthers =
    isOtherUsersHost(stateDir) || (existsSync(stateDir) && statSync(stateDir).uid !== process.geteuid?.());
  if (isOthers)
    throw new CommandError(ExitCode.unhealthy, `only the host's owner can do this; ${stateDir} is not yours`);
}

/** @throws CommandError usage if the note is too long */
export function checkNote(note = ''): void {
  if (note.length <= MAX_NOTE_CHARS) return;
  throw new CommandError(
    ExitCode.usage,
    `--note allows at most ${MAX_NOTE_CHARS} characters; this one has ${note.length}`,
  );
}

/**
 * Stores the pause, or ends it if `change` is null. Then notifies the broker, and waits for the bridges.
 * @throws HostTooOld
 */
export async function requestPause({ stateDir, socket }: RunningHost, change: PauseChange | null): Promise<Heard> {
  await refuseOldHost(socket);
  takeStateFolder(stateDir);
  writePause(stateDir, change);
  await rereadGate(socket);
  return bridgeHeard(stateDir, change !== null);
}

/**
 * Checks that the pause still holds, because scripts take the success of `pause --wait` to mean that no job will start.
 * @throws CommandError unhealthy
 */
export function requirePaused({ stateDir }: RunningHost): void {
  if (readGate(stateDir).code === 'owner') return;
  throw new CommandError(
    ExitCode.unhealthy,
    'the pause ended during the wait, so jobs may start; for a pause without an end: reelhost pause && reelhost pause --wait',
  );
}

/** Waits until each bridge's status file shows the change. */
async function bridgeHeard(stateDir: string, paused: boolean): Promise<Heard> {
  const until = Date.now() + HEARD_WITHIN_MS;
  for (;;) {
    const bridges = await readLiveBridges(stateDir);
    if (bridges.length === 0) return 'not-running';
    // Look for the pause code `owner`, because a bridge may also be paused for another reason.
    if (bridges.every(({ pauseCode }) => (pauseCode === 'owner') === paused)) return 'yes';
    if (Date.now() >= until) return 'silent';
    await wait(POLL_MS);
  }
}
