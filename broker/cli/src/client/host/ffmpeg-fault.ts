/** What keeps the ffmpeg executor from working now, and not at its last attempt, which may be 30 s old. */
import { setTimeout as wait } from 'node:timers/promises';
import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/executor-fault';
import type { RetriedFault } from '@reelhost/daemon/internal';
import type { RuntimeView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { textOf } from '../../core/json-fields.js';
import { inspect } from '../connect/connection.js';
import { isFfmpeg, pollDelayMs } from '../health/ffmpeg-probing.js';
import { readUpStatus } from '../state-dir/status-file.js';
import { askUp } from './requests.js';

/** An executor that nobody can ask gets this long to retry by itself. */
const OWN_RETRY_MS = 10_000;
/** An attempt starts ffmpeg several times, which takes long on a busy host. */
const ASKED_RETRY_MS = 60_000;
/** An owner's executor has it too if it uses `serveSessions`. */
const SOFTWARE_PREFIX = 'reelhost-executor-';
const BUILT_IN = /^reelhost-executor-(?:benchmark|command|ffmpeg|fleet|offers|remotion|transfers)\//;

/** `triedAt` is missing unless `up` started the executor. */
export type FfmpegFault = Omit<RetriedFault, 'triedAt'> & {
  readonly executor: string;
  readonly triedAt: number | undefined;
};

/** The fault that remains after an attempt that began at `since` or later. It waits `retryMs` for one that it asks for. */
export async function confirmFfmpegFault(
  client: BrokerClient,
  stateDir: string,
  since: number,
  retryMs: number = ASKED_RETRY_MS,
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

/** None if the broker does not answer. */
export async function readFfmpegFaults(client: BrokerClient): Promise<FfmpegFault[]> {
  const answer = await inspect(client, 'runtimes').catch(() => undefined);
  return reportedFaults(answer?.data ?? [], `${SOFTWARE_PREFIX}ffmpeg/`);
}

/** A built-in executor declares its tasks or its fault only after `hello`. Another executor may never declare any. */
export function isRegistering({ software, tasks, tasks_omitted }: RuntimeView): boolean {
  return BUILT_IN.test(software ?? '') && Object.keys(tasks).length === 0 && tasks_omitted === undefined;
}

/** As the executors whose software begins with `prefix` last reported them. */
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
 * Asks `up` to wake the ffmpeg executors in this phase: one on standby starts, a running one retries its fault.
 * False: `up` cannot be asked, or has no such executor.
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
