/**
 * Keeps a host's stop from waiting for ever for a running job that itself waits for work which cannot start. After a
 * time limit, one of two things happens.
 *
 * If the job waits for one of its steps, and that step has no executor, the step is cancelled. The job sees the
 * cancellation and can go on.
 *
 * If the job waits for an independent job, the stop gives up waiting and interrupts the running job. The independent
 * job stays queued. This applies if it has no executor, has a later start time, or is kept queued by the stop. There is no
 * time limit if a named pause holds back the job or a step, because the owner has decided that it does not start.
 */

import { LOAD_WITHIN_MS } from '@reelhost/protocol/internal';
import { inspect } from '../../client/connect/connection.js';
import { askBroker, type BrokerStatus, type HeldJob } from '../../client/health/broker-status.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { PartView } from '../../config/part.js';
import { isGivenUp } from '../../core/supervisor/supervision.js';

const ANSWER_WITHIN_MS = 5_000;
/** How long an executor that was started by hand gets to reconnect. */
const RECONNECT_WITHIN_MS = 10_000;
/**
 * How long a running job may wait for another job that the host's stop keeps queued. The delay gives the running job a
 * chance to stop waiting by itself.
 */
const BRIEF_WAIT_MS = 10_000;

export class UnservedSteps {
  readonly #socket: string;
  readonly #log: UpLog;
  readonly #abandon: (jobId: string) => void;
  /** Since when each job or step has been unable to go on, by id, in monotonic milliseconds. */
  #since = new Map<string, number>();

  constructor(socket: string, log: UpLog, abandon: (jobId: string) => void) {
    this.#socket = socket;
    this.#log = log;
    this.#abandon = abandon;
  }

  /**
   * Makes the host's stop give up on each of `jobs` that has waited too long for another job that cannot start. Also
   * cancels any step of `jobs` that has waited too long for an executor. Resolves with whether any job or step is
   * blocked in these ways, however briefly.
   */
  async check(
    jobs: readonly HeldJob[],
    parts: readonly PartView[],
    { executors, stats }: BrokerStatus,
  ): Promise<boolean> {
    const mayBeServed = parts.some(
      ({ executor, state }) =>
        !isGivenUp(state) && state.phase !== 'stopped' && !executors.some(({ name }) => name === executor),
    );
    const before = this.#since;
    this.#since = new Map();
    const limitMs = mayBeServed ? LOAD_WITHIN_MS : RECONNECT_WITHIN_MS;
    const isOverdue = (id: string, ms: number = limitMs): boolean =>
      performance.now() - (this.#since.get(id) ?? 0) >= ms;
    const track = (id: string): void => void this.#since.set(id, before.get(id) ?? performance.now());
    for (const { jobId, task, stalled, awaitsQueue } of jobs) {
      if (stalled !== true && awaitsQueue !== true) continue;
      track(jobId);
      const isPaused = stats?.pauses?.some(({ scripts }) => scripts.includes(jobId)) === true;
      if (!isPaused && !isOverdue(jobId, awaitsQueue === true ? BRIEF_WAIT_MS : limitMs)) continue;
      this.#abandon(jobId);
      this.#log('warn', 'up.wait_abandoned', { jobId, task });
    }
    // If the broker is unavailable, the steps' waiting times start again from zero.
    await askBroker(this.#socket, ANSWER_WITHIN_MS, async (client) => {
      const answers = await Promise.all(jobs.map(({ jobId }) => inspect(client, 'job', { id: jobId })));
      for (const { id, step_path: path, waiting } of answers.flatMap(({ data }) => data.steps ?? [])) {
        if (waiting?.reason !== 'executor' || this.#since.has(id)) continue;
        track(id);
        if (!isOverdue(id)) continue;
        await client.cancel(id);
        this.#log('warn', 'up.step_cancelled', { jobId: id, step: path.join('/'), waitsFor: waiting.message });
      }
    }).catch(() => undefined);
    return this.#since.size > 0;
  }
}
