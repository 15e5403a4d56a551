/**
 * Applies the `[guest]` rules of `reelhost up`. It polls the computer's state every few seconds, and writes the result
 * to `guest.status.json`. Broker, bridges and executors read that through @reelhost/daemon/pauses/work-gate.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type GuestRules, type GuestStatusFile, HOST_FILES, writeHostFile } from '@reelhost/daemon/host/host-files';
import { readBrokerStatus } from '../../client/health/broker-status.js';
import { isLeased, readBridgeStatus, readLiveBridges } from '../../client/state-dir/bridge-status.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { UpConfig } from '../../config/config.js';
import { hostTimeZone } from '../../config/time-zone.js';
import { keepsAwake, NO_GUEST, whyClosed } from '../../core/guest.js';
import { isOnBattery, WakeHold } from './power.js';
import { Presence } from './presence.js';

const POLL_MS = 5_000;

export interface GuestWatch {
  /** Replaces the rules, and resolves when the new ones are in force. A pause under the old rules lasts until then. */
  readonly setRules: (rules: GuestRules) => Promise<void>;
  readonly end: () => void;
}

/** Starts applying the rules. Resolves after the first poll. */
export async function watchGuest(config: UpConfig, log: UpLog): Promise<GuestWatch> {
  const file = join(config.stateDir, HOST_FILES.guestStatus);
  let current: GuestRules | undefined;
  let endPolling = (): void => {};
  let hasEnded = false;
  const hasWork = workProbe(config);
  const end = (): void => {
    hasEnded = true;
    endPolling();
    rmSync(file, { force: true });
  };
  const setRules = async (rules: GuestRules): Promise<void> => {
    if (isDeepStrictEqual(rules, current)) return;
    current = rules;
    endPolling();
    if (isDeepStrictEqual(rules, NO_GUEST)) rmSync(file, { force: true });
    else endPolling = await keepPolling(rules, config.stateDir, hasWork, log);
    if (hasEnded) end();
  };
  await setRules(config.guest);
  return { setRules, end };
}

async function keepPolling(
  rules: GuestRules,
  stateDir: string,
  hasWork: () => Promise<boolean>,
  log: UpLog,
): Promise<() => void> {
  const presence = new Presence();
  const wake = new WakeHold();
  let written = '';
  let code: string | null = null;
  let refusal: string | null = null;
  let hasEnded = false;
  let timer: NodeJS.Timeout | undefined;

  const poll = async (): Promise<void> => {
    const [idleMs, onBattery, isBusy, isLeaseHeld] = await Promise.all([
      rules.away_min > 0 ? presence.idleMs() : Number.POSITIVE_INFINITY,
      isOnBattery(),
      rules.stay_awake ? hasWork() : false,
      rules.stay_awake ? holdsLease(stateDir) : false,
    ]);
    if (hasEnded) return;
    // If the host's time zone has no name, fall back to the zone of `Intl`, which still follows a rule in `TZ`.
    const timeZone = hostTimeZone() ?? Intl.DateTimeFormat().resolvedOptions().timeZone;
    const closed = whyClosed(rules, { wallMs: Date.now(), timeZone, idleMs, onBattery });
    const status: GuestStatusFile = {
      schema: 'reelhost.guest-status/1',
      pid: process.pid,
      closed,
      rules,
      keepsAwake: wake.set(keepsAwake(rules, { onBattery }, closed !== null, isBusy, isLeaseHeld)),
      awakeRefusal: wake.refusal,
    };
    if (wake.refusal !== null && wake.refusal !== refusal) log('warn', 'guest.awake_refused', { reason: wake.refusal });
    refusal = wake.refusal;
    const text = JSON.stringify(status);
    if (text !== written) {
      // A full disk must not end the host. The next poll tries again.
      try {
        writeHostFile(stateDir, 'guestStatus', status);
        written = text;
      } catch {}
    }
    if ((closed?.code ?? null) !== code) {
      code = closed?.code ?? null;
      if (closed === null) log('info', 'guest.works');
      else log('info', 'guest.pauses', { code, reason: closed.reason, until: closed.until });
    }
    timer = setTimeout(() => void poll(), POLL_MS);
  };
  await poll();
  return () => {
    hasEnded = true;
    clearTimeout(timer);
    presence.close();
    wake.set(false);
  };
}

async function holdsLease(stateDir: string): Promise<boolean> {
  const bridge = await readBridgeStatus(stateDir);
  return bridge.jobs.some((job) => isLeased(bridge, job));
}

/**
 * Returns a function that checks whether the broker or a bridge has running work. While the broker is unavailable, the
 * function uses the broker's last reply, because jobs keep running meanwhile.
 */
function workProbe({ socket, stateDir }: UpConfig): () => Promise<boolean> {
  let hasJobs = false;
  return async () => {
    const [{ stats }, bridges] = await Promise.all([readBrokerStatus(socket), readLiveBridges(stateDir)]);
    if (stats !== null) hasJobs = stats.in_flight + (stats.held_slots?.length ?? 0) > 0;
    return hasJobs || bridges.some(({ jobs, model }) => jobs.length + (model?.active ?? 0) > 0);
  };
}
