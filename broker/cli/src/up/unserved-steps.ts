/** Keeps a stop from waiting for ever for a job whose step has no executor. The step is cancelled, and the job sees that. */
import { askBroker, type BrokerStatus, type HeldJob } from '../client/broker-status.js';
import { inspect } from '../client/connection.js';
import type { UpLog } from '../client/host-log.js';
import type { PartView } from '../config/part.js';

const ANSWER_WITHIN_MS = 5_000;
/** For an executor that was started by hand, and reconnects. */
const RECONNECT_WITHIN_MS = 10_000;
/** While one of the host's executors offers no task yet. It may be loading a model. */
const LOAD_WITHIN_MS = 300_000;

export class UnservedSteps {
  readonly #socket: string;
  readonly #log: UpLog;
  /** By job id, in monotonic ms: since when each has had no executor. */
  #since = new Map<string, number>();

  constructor(socket: string, log: UpLog) {
    this.#socket = socket;
    this.#log = log;
  }

  /** Cancels those steps of `jobs` that have waited too long. Resolves with whether any step has no executor. */
  async check(jobs: readonly HeldJob[], parts: readonly PartView[], { executors }: BrokerStatus): Promise<boolean> {
    const mayBeServed = parts.some(
      ({ executor, state }) =>
        !['failed', 'stopped'].includes(state.phase) && !executors.some(({ name }) => name === executor),
    );
    const before = this.#since;
    this.#since = new Map();
    const limitMs = mayBeServed ? LOAD_WITHIN_MS : RECONNECT_WITHIN_MS;
    // If the broker is away, the waits begin anew.
    await askBroker(this.#socket, ANSWER_WITHIN_MS, async (client) => {
      const answers = await Promise.all(jobs.map(({ jobId }) => inspect(client, 'job', { id: jobId })));
      for (const { id, step_path: path, waiting } of answers.flatMap(({ data }) => data.steps ?? [])) {
        if (waiting?.reason !== 'executor' || this.#since.has(id)) continue;
        const since = before.get(id) ?? performance.now();
        this.#since.set(id, since);
        if (performance.now() - since < limitMs) continue;
        await client.cancel(id);
        this.#log('warn', 'up.step_cancelled', { jobId: id, step: path.join('/'), waitsFor: waiting.message });
      }
    }).catch(() => undefined);
    return this.#since.size > 0;
  }
}
