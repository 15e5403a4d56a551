/**
 * Cancels a step on SIGINT or SIGTERM before this process exits, so that the signal stops the step's program as if the
 * script had run it directly. A step that kept running could succeed although the script's trap has removed some of its
 * files, or could overwrite what the script's next command has written.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { BrokerClient } from '@reelhost/sdk';

/**
 * The longest wait for the reply to a cancel, since the broker may be unavailable. A script that is being stopped has
 * 2 s to exit, and this is half of that.
 */
const STOP_WITHIN_MS = 1_000;
/**
 * The longest wait for a cancelled step's program to exit. It is short, because the script's signal trap runs only
 * afterwards, and the script may have just 2 s to exit.
 */
const EXIT_WITHIN_MS = 250;

export class StepSignals {
  #jobId = '';
  #stopped: Promise<void> | undefined;

  constructor(private readonly client: BrokerClient) {}

  /**
   * Makes SIGINT and SIGTERM cancel this job. Call it in the same turn of the event loop as `enqueue`. Any earlier, the
   * cancel could be sent before the request; any later, the step could already be running when a signal arrives. Call
   * it again if the reply to `enqueue` names the job of an earlier attempt.
   */
  cover(jobId: string): void {
    if (this.#jobId === '') process.on('SIGINT', this.#onSignal).on('SIGTERM', this.#onSignal);
    this.#jobId = jobId;
  }

  /** Removes the signal handlers. If a signal has already arrived, the process ends before this resolves. */
  async release(): Promise<void> {
    await this.#stopped;
    this.#stopListening();
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    this.#stopped ??= this.#stop(signal);
  };

  async #stop(signal: NodeJS.Signals): Promise<void> {
    // Ignore errors, because the broker refuses to cancel a step that has ended, and may be unavailable.
    const cancelled = this.client.cancel(this.#jobId, { waitMs: EXIT_WITHIN_MS }).catch(() => undefined);
    await Promise.race([cancelled, wait(STOP_WITHIN_MS)]);
    this.#stopListening();
    process.kill(process.pid, signal);
  }

  #stopListening(): void {
    process.off('SIGINT', this.#onSignal).off('SIGTERM', this.#onSignal);
  }
}
