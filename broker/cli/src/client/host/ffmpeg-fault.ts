/**
 * Finds out what keeps the ffmpeg executor from working. The fault that the executor last reported may be 30 s old, so
 * the executor is asked to test ffmpeg again.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/host/executor-fault';
import type { RetriedFault } from '@reelhost/daemon/host/fault-retry';
import type { RuntimeView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { textOf } from '../../core/json-fields.js';
import { inspect } from '../connect/connection.js';
import { isFfmpeg, pollDelayMs } from '../health/ffmpeg-probing.js';
import { readUpStatus } from '../state-dir/status-file.js';
import { askUp } from './requests.js';

/** How long to wait for an executor to retry by itself, if it cannot be asked to retry. */
const OWN_RETRY_MS = 10_000;
/** How long to wait for a requested retry. An attempt starts ffmpeg several times, which is slow on a busy host. */
const REQUESTED_RETRY_MS = 60_000;
/** The prefix of `software` for the built-in executors, and for an owner's executor that uses `serveSessions`. */
const SOFTWARE_PREFIX = 'reelhost-executor-';
const BUILT_IN = /^reelhost-executor-(?:benchmark|command|ffmpeg|fleet|offers|remotion|transfers)\//;

/**
 * A fault of an ffmpeg executor. `triedAt` is the time at which the executor last tested ffmpeg. It is set only if `up`
 * started the executor.
 */
export type FfmpegFault = Omit<RetriedFault, 'triedAt'> & {
  readonly executor: string;
  readonly triedAt: number | undefined;
};

/**
 * Returns the ffmpeg executor's fault, if it has one. If the executor last tested ffmpeg before `since`, this first
 * asks it to test again and waits up to `retryMs` for the result. If none arrives in time, it returns the old fault.
 */
export async function confirmFfmpegFault(
  client: BrokerClient,
  stateDir: string,
  since: number,
  retryMs: number = REQUESTED_RETRY_MS,
): Promise<FfmpegFault | undefined> {
  let until: number | undefined;
  for (;;) {
    const [fault] = await readFfmpegFaults(client);
    if (fault === undefined || (fault.triedAt ?? 0) >= since) return fault;
    if (until === undefined) {
      const isAsked = fault.triedAt !== undefined && (await wakeFfmpeg(stateDir, 'running'));
      until = Date.now() + (isAsked ? retryMs : OWN_RETRY_MS);
    }
    if (Date.now() > until) return fault;
    await wait(pollDelayMs(since));
  }
}

/** Reads the faults of the ffmpeg executors. Returns none if the broker does not answer. */
export async function readFfmpegFaults(client: BrokerClient): Promise<FfmpegFault[]> {
  const answer = await inspect(client, 'runtimes').catch(() => undefined);
  return reportedFaults(answer?.data ?? [], `${SOFTWARE_PREFIX}ffmpeg/`);
}

/**
 * Whether a built-in executor has sent `hello`, but has not yet declared its tasks or its fault. Other executors do not
 * count, because they may never declare any.
 */
export function isRegistering({ software, tasks, tasks_omitted }: RuntimeView): boolean {
  return BUILT_IN.test(software ?? '') && Object.keys(tasks).length === 0 && tasks_omitted === undefined;
}

/** Lists the last reported faults of the executors whose `software` begins with `prefix`. */
export function reportedFaults(runtimes: readonly RuntimeView[], prefix = SOFTWARE_PREFIX): FfmpegFault[] {
  return runtimes.flatMap(({ name, runtime_id, software, tasks }) => {
    const { code, message, fix, triedAt, isAtStart } = tasks[EXECUTOR_FAULT_TASK]?.attributes ?? {};
    if (typeof code !== 'string' || !software?.startsWith(prefix)) return [];
    return {
      code,
      message: textOf(message) ?? code,
      fix: textOf(fix),
      executor: name || runtime_id,
      triedAt: typeof triedAt === 'number' ? triedAt : undefined,
      isAtStart: isAtStart === true,
    };
  });
}

/**
 * Asks `up` to wake the ffmpeg executors whose phase is `phase`. An executor on standby starts, and a running one that
 * has a fault tests ffmpeg again.
 * @returns false if `up` cannot be asked, or has no ffmpeg executor
 */
export async function wakeFfmpeg(stateDir: string, phase: 'standby' | 'running'): Promise<boolean> {
  const up = readUpStatus(stateDir);
  const parts = up?.parts.filter(isFfmpeg) ?? [];
  if (up === null || parts.length === 0) return false;
  try {
    for (const part of parts) if (part.phase === phase) await askUp(stateDir, up, { type: 'wake', name: part.name });
    return true;
  } catch {
    return false;
  }
}
