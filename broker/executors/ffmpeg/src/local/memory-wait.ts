/**
 * Restarts a local job that was killed to free memory for other programs. The job keeps its slot while it waits, so
 * fewer jobs run at once. Its timeout keeps running.
 *
 * After the kill, the job's work folder is removed, and the job joins the queue in ops/memory-contention.ts. When there
 * is enough memory and the host may work, the job runs from its beginning, and then leaves the queue.
 *
 * On a small host, one job's bound equals that of all jobs. A job that can never fit may therefore wait for the others
 * before it runs alone and fails.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { type ProgressReport, TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import { MemoryContentionError, type QueuePosition } from '../ops/memory-contention.js';
import type { LocalJob } from './own-command.js';

const WAITING: ProgressReport = { stage: 'waiting', detail: 'waiting for memory' };
/**
 * The interval between checks for free memory. Each check repeats the progress report, because a broker loses that
 * report when it restarts.
 */
const POLL_MS = 500;
/**
 * A job needs at least this timeout to be killed and restarted in place of a larger job when memory runs out. With a
 * shorter one, it might time out while it waits for a long encode to free the memory.
 */
const MIN_TIMEOUT_TO_WAIT_MS = 86_400_000;

export class MemoryWait {
  #position: QueuePosition | undefined;
  #hasSlot = true;

  constructor(private readonly job: LocalJob) {}

  /** When the job last started over, by `performance.now()`. */
  get restartedAt(): number | undefined {
    return this.#position?.restartedAt();
  }

  /**
   * Whether the job can wait for memory and start over, and so may be killed in place of a larger job. This includes a
   * part of a chunked encode: its coordinator retries it, and on its last try it waits for memory itself.
   */
  get canWait(): boolean {
    return this.#hasSlot && (this.job.context.timeoutMs ?? 0) >= MIN_TIMEOUT_TO_WAIT_MS;
  }

  /**
   * Runs the work. After a `MemoryContentionError`, it waits for memory and runs the work again, unless the job has
   * given up its slot, or is a part of a chunked encode that has tries left.
   */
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
      this.#position = services.contention?.lineUp(othersBytes);
    }
  }

  /**
   * Removes the job from the queue for memory, so that its own parts never wait behind it. Call this when the job gives
   * up its slot.
   */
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

/**
 * Adds the wait for memory to a timeout's message, in the words that the broker uses if it notices the timeout first.
 */
function endOfWait(signal: AbortSignal): TaskError {
  const reason = abortReason(signal);
  if (reason.code !== 'timeout') return reason;
  return new TaskError(reason.code, `${reason.message} while it was still ${WAITING.detail}`);
}
