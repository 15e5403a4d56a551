/**
 * Starts a local job again that was killed to make room for other programs. The job waits in its slot, so fewer run at
 * once. Its time limit runs on.
 *
 * Order of events: the kill → its work folder is removed → it lines up → there is enough memory (ops/memory-contention.ts) and the
 * host may work → it runs from its beginning → it leaves the line.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { type ProgressReport, TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import { MemoryContentionError, type QueuePosition } from '../ops/memory-contention.js';
import type { LocalJob } from './own-command.js';

const WAITING: ProgressReport = { stage: 'waiting', detail: 'waiting for memory' };
/** Each look repeats the report, because a broker that has restarted has lost it. */
const POLL_MS = 500;
/** A job with a shorter time limit might time out behind a long encode, so it is never killed in place of one. */
const MIN_TIMEOUT_TO_WAIT_MS = 86_400_000;

export class MemoryWait {
  #position: QueuePosition | undefined;
  #hasSlot = true;

  constructor(private readonly job: LocalJob) {}

  /** When the job last started over, by `performance.now()`. */
  get restartedAt(): number | undefined {
    return this.#position?.restartedAt();
  }

  /** Whether the job may be killed in place of a larger one. A chunk may too, because its last try waits. */
  get canWait(): boolean {
    return this.#hasSlot && (this.job.context.timeoutMs ?? 0) >= MIN_TIMEOUT_TO_WAIT_MS;
  }

  /** Runs the work until it ends in another way than by being crowded out. */
  async around<T>(work: () => Promise<T>, beforeRestart: () => void): Promise<T> {
    const { order, services } = this.job;
    const isLastTry = order.step === undefined || order.step.isLastTry === true;
    for (;;) {
      let othersBytes: number;
      try {
        if (this.#position !== undefined) await this.#untilDue(this.#position).then(beforeRestart);
        return await work();
      } catch (error) {
        if (!(error instanceof MemoryContentionError && isLastTry && this.#hasSlot)) throw error;
        othersBytes = error.othersBytes;
      } finally {
        this.#position?.leave();
      }
      this.#position = services.crowd?.lineUp(othersBytes);
    }
  }

  /** The job has given up its slot. Its parts may have to line up, and must not wait behind it. */
  delegate(): void {
    this.#hasSlot = false;
    this.#position?.leave();
  }

  async #untilDue(position: QueuePosition): Promise<void> {
    const { context, services } = this.job;
    const { signal, progress } = context;
    progress(WAITING);
    for (let wasHeld = false; ; ) {
      await wait(POLL_MS, undefined, { signal }).catch(() => Promise.reject(endOfWait(signal)));
      const held = services.hold.idleReport;
      if (held === undefined && position.tryRestart()) return progress({ stage: 'resumed' });
      if (held === undefined && wasHeld) progress({ stage: 'resumed' });
      progress(held ?? WAITING);
      wasHeld = held !== undefined;
    }
  }
}

/** The broker adds the same words to a timeout that it notices before the executor does. */
function endOfWait(signal: AbortSignal): TaskError {
  const reason = abortReason(signal);
  if (reason.code !== 'timeout') return reason;
  return new TaskError(reason.code, `${reason.message} while it was still ${WAITING.detail}`);
}
