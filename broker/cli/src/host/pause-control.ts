/**
 * Pauses and resumes a host, and prints nothing. The request is a file in the state directory, so it works while the
 * host is down and survives restarts.
 */
import { existsSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { type BridgeControlFile, MAX_NOTE_CHARS, writeHostFile } from '@reelhost/daemon/host-files';
import { pauseEndIn } from '@reelhost/daemon/internal';
import { takeStateFolder } from '@reelhost/daemon/private-folder';
import { readLiveBridges } from '../client/bridge-status.js';
import { rereadGate } from '../client/broker-status.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';

const HEARD_WITHIN_MS = 5_000;
const POLL_MS = 100;

/** The bridge's reaction. `silent`: it runs, but has not confirmed in time. */
export type Heard = 'yes' | 'not-running' | 'silent';

export interface PauseRequest {
  /** Suspend running jobs, or hand them back. Without it, suspended jobs continue. */
  readonly now?: boolean | undefined;
  readonly note?: string | undefined;
  readonly forMs?: number | undefined;
}

/** Replaces any earlier pause. @throws CommandError */
export async function pauseHost(
  options: PathOptions,
  { now, note, forMs }: PauseRequest = {},
): Promise<{ readonly heard: Heard; readonly until: string | null }> {
  if (note !== undefined && note.length > MAX_NOTE_CHARS) {
    throw new CommandError(
      ExitCode.usage,
      `--note allows at most ${MAX_NOTE_CHARS} characters; this one has ${note.length}`,
    );
  }
  const end = forMs === undefined ? undefined : pauseEndIn(forMs);
  const heard = await request(options, {
    paused: true,
    ...(now === true && { now }),
    ...(note !== undefined && { note }),
    ...end,
  });
  return { heard, until: end?.until ?? null };
}

/** @throws CommandError */
export function resumeHost(options: PathOptions): Promise<Heard> {
  return request(options, { paused: false });
}

async function request(
  options: PathOptions,
  fields: Omit<BridgeControlFile, 'schema' | 'requestedAt'>,
): Promise<Heard> {
  const { stateDir, socket, hint } = runningHost(options);
  if (options.stateDir === undefined && !existsSync(stateDir)) {
    const advice = hint ?? 'name the state directory of yours with --state-dir';
    throw new CommandError(ExitCode.notRunning, `no host has run here yet (${stateDir} does not exist): ${advice}`);
  }
  const requestedAt = new Date().toISOString();
  const control: BridgeControlFile = { schema: 'reelhost.bridge-control/1', ...fields, requestedAt };
  takeStateFolder(stateDir);
  writeHostFile(stateDir, 'bridgeControl', control);
  await rereadGate(socket);
  return bridgeHeard(stateDir, fields.paused);
}

/** Waits until each bridge's status file shows the change. */
async function bridgeHeard(stateDir: string, paused: boolean): Promise<Heard> {
  const until = Date.now() + HEARD_WITHIN_MS;
  for (;;) {
    const bridges = await readLiveBridges(stateDir);
    if (bridges.length === 0) return 'not-running';
    // It may have another reason to take no work.
    if (bridges.every(({ pauseCode }) => (pauseCode === 'owner') === paused)) return 'yes';
    if (Date.now() >= until) return 'silent';
    await wait(POLL_MS);
  }
}
