/** Notifies the gateway of the jobs that this process still wants. The gateway ends the others as abandoned. */
import type { GatewayApi } from './gateway-api.js';

export const ABANDON_AFTER_SEC = 45;
const MAX_INTERVAL_MS = 10_000;
const CALLS_PER_PERIOD = 4;
const IDS_PER_CALL = 1_000;

export class Keepalive {
  /** The renewed jobs, grouped by their interval in milliseconds. */
  readonly #groups = new Map<number, { readonly ids: Set<string>; readonly timer: NodeJS.Timeout }>();

  constructor(private readonly api: GatewayApi) {}

  /** The number of jobs that are being renewed. */
  get size(): number {
    return [...this.#groups.values()].reduce((sum, { ids }) => sum + ids.size, 0);
  }

  /** Sends keepalives for a job until the returned function is called. The timer does not keep this process running. */
  hold(jobId: string, abandonAfterSec: number): () => void {
    const everyMs = Math.min(MAX_INTERVAL_MS, (abandonAfterSec * 1_000) / CALLS_PER_PERIOD);
    const group = this.#groups.get(everyMs) ?? {
      ids: new Set(),
      timer: setInterval(() => this.#renew(everyMs), everyMs).unref(),
    };
    this.#groups.set(everyMs, group);
    group.ids.add(jobId);
    return () => {
      if (!group.ids.delete(jobId) || group.ids.size > 0) return;
      clearInterval(group.timer);
      this.#groups.delete(everyMs);
    };
  }

  #renew(everyMs: number): void {
    const ids = [...(this.#groups.get(everyMs)?.ids ?? [])];
    while (ids.length > 0) {
      const once = { until: 0, signal: AbortSignal.timeout(MAX_INTERVAL_MS) };
      // Ignore a failure, because the next interval retries, and each session learns of its job's end by itself.
      this.api.call('POST', '/jobs/keepalive', { ids: ids.splice(0, IDS_PER_CALL) }, once).catch(() => undefined);
    }
  }
}
