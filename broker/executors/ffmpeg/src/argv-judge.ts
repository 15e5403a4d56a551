/**
 * Runs the argv validator on a thread of its own, with a deadline and a bound for memory. A remote engine chooses the
 * argv and the files it names, so validating them may take long; the executor's event loop, a cancel and a stop signal
 * must not wait for it.
 *
 * One idle thread is kept for a while. An op that finds it busy starts another one, so no session waits for a slow argv
 * of another session.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { isInAnySleep } from '@reelhost/daemon/platform/disk-sleep';
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import { builtFile } from '@reelhost/session-ops/built-file';
import { ENGINE_PHRASES } from '@reelhost/session-ops/core/engine-phrases';
import { keepSource, startKeptThread } from '@reelhost/session-ops/kept-code';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { ArgvAllowance, ArgvVerdict } from './core/argv/check.js';
import type { LocalMode } from './core/argv/local-policy.js';
import { rebuildArgv } from './core/argv/model.js';
import { type Denial, denial } from './core/argv/verdict.js';
import type { LocalNames } from './local/local-names.js';
import type { Pins } from './session-files.js';

/**
 * The time limit for validating one argv, which ordinarily takes about a millisecond. An argv that exceeds it is
 * refused with the rule `argv.time`. Waiting for a disk does not count, up to `MAX_DISK_WAIT_MS`.
 */
export const MAX_JUDGE_MS = 10_000;
/** The heap limit for validating one argv. An argv that exceeds it is refused with the rule `argv.memory`. */
export const MAX_JUDGE_MIB = 256;

/**
 * A request to validate an argv. `session` is the real path of the session's directory, or the file names of a local
 * job.
 */
export type ArgvOrder = {
  tool: 'ffmpeg' | 'ffprobe';
  argv: readonly string[];
  session: string | LocalNames;
  version: string;
  /** Ignored if `session` is a directory. */
  local?: LocalMode;
  pins?: Pins;
};
/** The thread's reply. It lacks `rebuild`, because a function cannot be sent between threads. */
export type ArgvAnswer = Omit<ArgvAllowance, 'rebuild'> | Denial;

/** An unused thread ends after this time, to free its heap. */
const IDLE_THREAD_MS = 60_000;
const TICK_MS = 100;
const VALIDATOR = keepSource(() => readFileSync(builtFile('./bundle-argv-thread.cjs', import.meta.url)));

/** A validator thread. It writes its operating system's thread id to `systemId`. */
type Thread = Worker & { readonly systemId: Int32Array };

let idle: Thread | undefined;
let idleTimer: NodeJS.Timeout | undefined;

/** Validates an argv with `checkArgv` on a thread. @throws TaskError the reason of `signal` when it is aborted */
export async function judgeArgv(
  order: ArgvOrder,
  signal: AbortSignal = new AbortController().signal,
  maxMs = MAX_JUDGE_MS,
): Promise<ArgvVerdict> {
  const thread = idle ?? startThread();
  idle = undefined;
  clearTimeout(idleTimer);
  thread.ref();
  const { deadline, timer } = startDeadline(thread, maxMs);
  try {
    thread.postMessage(order);
    const [answer]: ArgvAnswer[] = await once(thread, 'message', { signal: AbortSignal.any([signal, deadline]) });
    keep(thread);
    if (answer?.verdict !== 'allow') return forEngine(answer as Denial, order);
    return { ...answer, rebuild: (options) => rebuildArgv(answer.model, options) };
  } catch (error) {
    void thread.terminate();
    if (signal.aborted) throw abortReason(signal);
    if (deadline.aborted) return tooMuch('argv.time', `${maxMs / 1_000} s`);
    if ((error as NodeJS.ErrnoException).code === 'ERR_WORKER_OUT_OF_MEMORY')
      return tooMuch('argv.memory', `${MAX_JUDGE_MIB} MiB of memory`);
    throw error;
  } finally {
    clearInterval(timer);
  }
}

/**
 * Starts the time limit of one validation. It counts timer ticks instead of reading a clock, so a disk flush that
 * blocks this event loop counts as only one tick. The validator is synchronous, so if its thread sleeps, it is waiting
 * for a disk. Such ticks are not counted, up to `MAX_DISK_WAIT_MS`.
 */
function startDeadline({ systemId }: Thread, maxMs: number): { deadline: AbortSignal; timer: NodeJS.Timeout } {
  const controller = new AbortController();
  let usedMs = 0;
  let diskWaitMs = 0;
  const timer = setInterval(() => {
    if (diskWaitMs < MAX_DISK_WAIT_MS && isInAnySleep(Atomics.load(systemId, 0))) diskWaitMs += TICK_MS;
    else usedMs += TICK_MS;
    if (usedMs >= maxMs) controller.abort();
  }, TICK_MS);
  return { deadline: controller.signal, timer };
}

/**
 * If a session file was refused for its content, prefixes the message with a fixed phrase. An engine client uses that
 * phrase to distinguish a bad upload from a fault of the platform.
 */
function forEngine(refusal: Denial, { session }: ArgvOrder): Denial {
  if (typeof session !== 'string' || !/^(?:content|list)\./.test(refusal.rule)) return refusal;
  return { ...refusal, message: `content ${ENGINE_PHRASES.refusedContent}: ${refusal.message}` };
}

function tooMuch(rule: string, bound: string): Denial {
  const message = `validating it needs more than ${bound}; name fewer files, or split the work into several ops`;
  return denial({ rule, message }, -1, '');
}

function startThread(): Thread {
  const systemId = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const thread = startKeptThread(VALIDATOR, {
    env: {},
    workerData: systemId,
    resourceLimits: { maxOldGenerationSizeMb: MAX_JUDGE_MIB, maxYoungGenerationSizeMb: 16 },
  });
  // Ignore the errors of a thread that is idle or being terminated, because no caller waits for it.
  thread.on('error', () => undefined);
  thread.on('exit', () => {
    if (idle === thread) idle = undefined;
  });
  return Object.assign(thread, { systemId });
}

function endIdleThread(): void {
  void idle?.terminate();
  idle = undefined;
}

function keep(thread: Thread): void {
  if (idle === undefined) {
    idle = thread;
    thread.unref();
    idleTimer = setTimeout(endIdleThread, IDLE_THREAD_MS).unref();
  } else void thread.terminate();
}
