/** Makes a running host finish its gateway's jobs and then stop its bridge, for `leave`. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { askUp } from '../client/host/requests.js';
import { drainRiskLines } from '../client/jobs/interruption-effects.js';
import { checkBridge, readBridgeStatus } from '../client/state-dir/bridge-status.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/state-dir/status-file.js';
import { LEAVE_NOTE, writeLeavesBy, writePause } from '../client/state-dir/work-gate.js';
import type { UpConfig } from '../config/config.js';
import { CommandError } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { printNotice } from '../terminal/terminal.js';

const POLL_MS = 100;
/**
 * The pause that `leave` sets expires this long after the drain's deadline, so that the host does not stay paused if
 * `leave` is killed.
 */
const PAUSE_MARGIN_MS = 30_000;

/**
 * Pauses the host, waits up to `limitSec` for the gateway's jobs and model requests, runs `work` and resumes. It
 * drains by a pause, not by a reload that removes the bridge, so that the configuration stays unchanged if the platform
 * then fails to remove the device.
 */
export async function whileDrained<T>(stateDir: string, limitSec: number, work: () => Promise<T>): Promise<T> {
  if (!(await readBridgeStatus(stateDir)).alive) return await work();
  const deadline = Date.now() + limitSec * 1_000;
  if (readGate(stateDir).code !== 'owner')
    writePause(stateDir, { note: LEAVE_NOTE, forMs: limitSec * 1_000 + PAUSE_MARGIN_MS });
  const interrupt = (): void => {
    restorePause(stateDir);
    process.kill(process.pid, 'SIGINT');
  };
  process.once('SIGINT', interrupt);
  try {
    for (let isAnnounced = false; Date.now() < deadline; await wait(POLL_MS)) {
      const { alive, stuck, paused, jobs, model } = await checkBridge(stateDir);
      const relayed = model?.active ?? 0;
      if (!alive || stuck || (paused && jobs.length + relayed === 0)) break;
      const running = jobs.filter(({ ending }) => !ending).length;
      // If the pause suspends running jobs, write the deadline to the pause file, so that the bridge lets the gateway's
      // jobs run until then. Do so at each poll, because a new pause by the owner replaces that file.
      if (running > 0 && readGate(stateDir).holdsRunning) writeLeavesBy(stateDir, new Date(deadline).toISOString());
      if (isAnnounced || running + relayed === 0) continue;
      const left = running > 0 ? count(running, 'job') : count(relayed, 'model request');
      printNotice(`Waiting up to ${limitSec} s for ${left} of the gateway to finish.`);
      for (const line of drainRiskLines(jobs, readGate(stateDir).holdsRunning)) printNotice(line);
      isAnnounced = true;
    }
    return await work();
  } finally {
    process.off('SIGINT', interrupt);
    restorePause(stateDir);
  }
}

/**
 * Ends the pause if `leave` has set it. If it is the owner's pause, this removes only the drain's deadline, so that the
 * pause can suspend the gateway's jobs again.
 */
function restorePause(stateDir: string): void {
  if (readGate(stateDir).note === LEAVE_NOTE) writePause(stateDir, null);
  else writeLeavesBy(stateDir, undefined);
}

/** Removes the status file of a stopped bridge. Otherwise `status` would report that the bridge is missing. */
export async function forgetBridge(stateDir: string): Promise<void> {
  if (!(await readBridgeStatus(stateDir)).alive) rmSync(join(stateDir, HOST_FILES.bridgeStatus), { force: true });
}

/**
 * Reloads the host that runs this configuration, from which `[bridge]` was removed.
 * @returns whether a host keeps running without its bridge
 */
export async function stopBridge({ stateDir, file }: UpConfig): Promise<boolean> {
  const up = readUpStatus(stateDir);
  if (up === null || up.config !== file || !isUpAlive(up) || isUpStopping(up)) return false;
  try {
    await askUp(stateDir, up, { type: 'reload' });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    printNotice(`! The running host keeps its bridge (${error.message}). Stop it: reelhost stop`);
    return false;
  }
  const hasBridge = (): boolean => readUpStatus(stateDir)?.parts.some(({ name }) => name === 'bridge') === true;
  while (isUpAlive(up) && hasBridge()) await wait(POLL_MS);
  return true;
}
