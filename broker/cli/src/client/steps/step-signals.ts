/**
 * A signal ends the step of a job before it ends this process, as it would end the bare command. Otherwise the step
 * could succeed with files that its script's trap has removed, or overwrite what the script's next command has written.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { BrokerClient } from '@reelhost/sdk';

/** For the broker's reply to a cancel, because the broker may be away. Half of a stopping script's 2 s. */
const STOP_WITHIN_MS = 1_000;
/** For a cancelled step's program. The script's trap runs only afterwards, and may have just 2 s in all. */
const EXIT_WITHIN_MS = 250;

export class StepSignals {
  #jobId = '';
  #stopped: Promise<void> | undefined;

  constructor(private readonly client: BrokerClient) {}

  /**
   * Lets a signal cancel this job. Call it in the same turn as `enqueue`: the step can start before the reply arrives,
   * and the cancel must not overtake the request. Call it again if the reply names a recorded job.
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
    // The broker refuses for a step that has ended, and may be away.
    const cancelled = this.client.cancel(this.#jobId, { waitMs: EXIT_WITHIN_MS }).catch(() => undefined);
    await Promise.race([cancelled, wait(STOP_WITHIN_MS)]);
    this.#stopListening();
    process.kill(process.pid, signal);
  }

  #stopListening(): void {
    process.off('SIGINT', this.#onSignal).off('SIGTERM', this.#onSignal);
  }
}
