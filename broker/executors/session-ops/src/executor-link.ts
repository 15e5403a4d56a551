/**
 * Manages a session executor's connection to the broker: connecting, reporting faults, and stopping. Under
 * `reelhost up` it connects even if the executor's setup (`open`) fails, and reports the reason until the setup
 * succeeds.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import { EXECUTOR_FAULT_TASK, type ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import { RETRY_FAULTS_VARIABLE, type RetriedFault } from '@reelhost/daemon/host/fault-retry';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import type { Executor } from '@reelhost/sdk';

/** The backoff between attempts at the executor's setup (`open`). */
const RETRY = { firstMs: 1_000, maxMs: 30_000 };

interface Connection {
  /** False if the executor ended before it had registered. */
  readonly isRegistered: Promise<boolean>;
  /** Resolves when a signal has ended the executor. Rejects when the broker refuses it for good. */
  readonly ended: Promise<void>;
}

/** Whether a failed setup is retried, which is the case if `reelhost up` has started this process. */
export function retriesFaults(): boolean {
  return process.env[RETRY_FAULTS_VARIABLE] === '1';
}

export class ExecutorLink {
  readonly #executor: Executor;
  readonly #log: Logger;
  readonly #isRetried = retriesFaults();
  #fault: ExecutorFault | undefined;
  #connection: Connection | undefined;

  constructor(executor: Executor, log: Logger) {
    this.#executor = executor;
    this.#log = log;
  }

  /** Reports a fault to the broker. Passing undefined clears it. */
  setFault(fault: ExecutorFault | undefined, triedAt = Date.now(), isAtStart = false): void {
    if (fault !== undefined) {
      const attributes: ExecutorFault | RetriedFault = this.#isRetried ? { ...fault, triedAt, isAtStart } : fault;
      this.#executor.setTask(EXECUTOR_FAULT_TASK, { attributes, handler: () => fault });
    } else if (this.#fault !== undefined) {
      this.#executor.removeTask(EXECUTOR_FAULT_TASK);
    }
    this.#fault = fault;
  }

  /**
   * Calls `open` until it succeeds, and reports each failure to the broker as this executor's fault. A stop signal ends
   * the pause between two calls but not a retry that is under way, so `up` may have to kill the executor if that retry
   * hangs.
   * @returns false if a signal has ended the executor before `open` succeeded
   * @throws the first error of `open`, without a retry, unless `up` started this process
   */
  async untilOpen(open: () => Promise<void>, faultOf: (error: Error) => ExecutorFault): Promise<boolean> {
    for (let retries = 0; ; retries += 1) {
      const pause = new AbortController();
      const ignoreRequests = this.#onRetryRequest(() => pause.abort());
      const triedAt = Date.now();
      try {
        await open();
        return true;
      } catch (error) {
        if (!this.#isRetried) throw error;
        const fault = faultOf(error as Error);
        if (fault.code !== this.#fault?.code)
          this.#log.error({ event: 'executor.unusable', code: (error as Error).name, reason: fault.message });
        this.setFault(fault, triedAt, true);
        const paused = sleep(backoffMs(RETRY, retries), undefined, { signal: pause.signal }).catch(() => undefined);
        const hasEnded = await Promise.race([this.#connect().ended.then(() => true), paused]);
        if (hasEnded) return false;
      } finally {
        pause.abort();
        ignoreRequests();
      }
    }
  }

  /**
   * Resolves when a signal has ended the executor. Rejects when the broker refuses it for good.
   * @param facts the fields of the log event `executor.ready`
   * @param retry called when `up` requests a retry during a fault
   */
  async untilStopped(facts: object, retry: () => Promise<unknown> | undefined): Promise<void> {
    const { isRegistered, ended } = this.#connect();
    void isRegistered.then((isReady) => isReady && this.#log.info({ event: 'executor.ready', ...facts }));
    const ignoreRequests = this.#onRetryRequest(async () => {
      if (this.#fault === undefined) return;
      const triedAt = Date.now();
      await retry();
      this.setFault(this.#fault, triedAt);
    });
    await ended.finally(ignoreRequests);
  }

  #connect(): Connection {
    if (this.#connection !== undefined) return this.#connection;
    const executor = this.#executor;
    let stopping: Promise<void> | undefined;
    const endSignals = onStopSignal((signal) => {
      if (stopping) {
        this.#log.warn({ event: 'executor.forced', signal }, 'second signal: stopping now');
        void executor.stop({ graceMs: 0 });
        return;
      }
      this.#log.info({ event: 'executor.stopping', signal });
      stopping = executor.stop();
    });
    const isRegistered = executor.start().then(
      () => true,
      () => false,
    );
    this.#connection = { isRegistered, ended: executor.finished.then(() => stopping).finally(endSignals) };
    return this.#connection;
  }

  #onRetryRequest(listener: () => void): () => void {
    if (!this.#isRetried) return () => undefined;
    process.stdin.on('data', listener);
    return () => process.stdin.off('data', listener);
  }
}
