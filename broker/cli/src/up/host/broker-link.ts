/** Sends the broker of `reelhost up` the policy for sharing the host, and reports the exits of executors. */
import { join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import type { HostPolicy } from '@reelhost/protocol';
import { BrokerError } from '@reelhost/sdk';
import { askBroker } from '../../client/health/broker-status.js';
import type { UpConfig } from '../../config/config.js';
import type { PartExit, WorkAtExit } from '../../core/supervisor/supervision.js';

const ANSWER_WITHIN_MS = 3_000;

/** The supervisor's link to the broker. A broker that `up` has not started gets no policy. */
export class BrokerLink {
  readonly #config: UpConfig;
  #written: string | undefined;
  #confirmed: string | undefined;

  constructor(config: UpConfig) {
    this.#config = config;
  }

  /** Writes the policy, which the broker reads at each start. @throws the error of the file system */
  write(policy: HostPolicy): void {
    const text = JSON.stringify(policy);
    if (text === this.#written || !this.#config.broker.enabled) return;
    writeWhole(join(this.#config.stateDir, HOST_FILES.brokerPolicy), `${text}\n`);
    this.#written = text;
    this.#confirmed = undefined;
  }

  /**
   * Puts the policy in force. Returns false if the broker did not confirm it, so that the caller should retry.
   * @throws if the policy cannot be written, or the broker refuses it
   */
  async apply(policy: HostPolicy): Promise<boolean> {
    this.write(policy);
    const text = this.#written;
    if (text === this.#confirmed) return true;
    try {
      await askBroker(this.#config.socket, ANSWER_WITHIN_MS, (client) => client.reloadPolicy());
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'invalid_policy') throw error;
      return false;
    }
    this.#confirmed = text;
    return true;
  }

  /**
   * Reports an executor's exit to the broker, which records it as the reason why the executor's jobs ended.
   * @param limit describes the limit for which the executor was killed, and then serves as the reason
   */
  async reportExit(
    executor: string,
    { code, signal }: Omit<PartExit, 'at'>,
    stderr?: string,
    limit?: string,
  ): Promise<WorkAtExit> {
    const reason = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
    return askBroker(this.#config.socket, ANSWER_WITHIN_MS, (client) =>
      client.executorExited(executor, limit ?? reason, stderr),
    ).then(
      ({ jobs, finished = 0 }) => ({ inJob: jobs > 0, hasWorked: finished > 0 }),
      // Without the broker's reply, the exit counts as an ordinary crash.
      () => ({}),
    );
  }
}
