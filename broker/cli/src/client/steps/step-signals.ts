/**
 * Makes SIGINT and SIGTERM cancel a step before they end this process, as they would end the bare command. Otherwise
 * the step could succeed with files that its script's trap has removed, or overwrite what the script's next command has
 * written.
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
   * Makes SIGINT and SIGTERM cancel this job. Call it in the same turn of the event loop as `enqueue`, because the step
   * can start before the reply arrives, and the cancel must not be sent before the request. Call it again if the reply
   * names the job of an earlier attempt.
   */
  cover(jobId: string): void {
    if (this.#jobId === '') process.on('SIGINT', this.#onSignal).on('SIGTERM', this.#onSignal);
    this.#jobId = jobId;
  }

  /** Restores the default action of the signals. If one has arrived, the process ends instead. */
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
