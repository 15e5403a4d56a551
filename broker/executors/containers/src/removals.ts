/**
 * Removes containers and volumes in the background, and retries until they are gone, so that callers need not wait for
 * a hung engine. Whatever remains when this process ends is found later by its labels.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { type Engine, statusOf } from './engine/engine.js';

const RETRY = { firstMs: 250, maxMs: 10_000 };
/** How long `close` waits for pending removals. */
const CLOSE_MS = 2_000;

/** The pending removals of one engine. */
export class Removals {
  readonly #running = new Map<string, Promise<void>>();
  readonly #closed = new AbortController();

  constructor(
    private readonly engine: Engine,
    private readonly log: Logger,
  ) {}

  /** Kills a container and removes it. Resolves when it is gone, or when this object is closed. */
  container(id: string): Promise<void> {
    const { docker } = this.engine;
    return this.#begin(id, (abortSignal) => docker.getContainer(id).remove({ force: true, v: true, abortSignal }));
  }

  /** Removes a volume that no container uses any more. */
  volume(name: string): Promise<void> {
    const { docker } = this.engine;
    return this.#begin(name, (abortSignal) => docker.getVolume(name).remove({ abortSignal }));
  }

  /** Waits up to `CLOSE_MS` for pending removals, and then abandons them. */
  async close(): Promise<void> {
    const timer = setTimeout(() => this.#closed.abort(), CLOSE_MS);
    await Promise.all(this.#running.values());
    clearTimeout(timer);
    this.#closed.abort();
  }

  #begin(id: string, remove: (abortSignal: AbortSignal) => Promise<unknown>): Promise<void> {
    const running = this.#running.get(id) ?? this.#remove(id, remove).finally(() => this.#running.delete(id));
    this.#running.set(id, running);
    return running;
  }

  async #remove(id: string, remove: (abortSignal: AbortSignal) => Promise<unknown>): Promise<void> {
    const { signal } = this.#closed;
    for (let retries = 0; !signal.aborted; retries += 1) {
      try {
        await this.engine.once(remove, { signal });
        return;
      } catch (error) {
        if (statusOf(error) === 404 || signal.aborted) return;
        this.log.debug({ event: 'box.not_removed', id, reason: (error as Error).message });
        await sleep(backoffMs(RETRY, retries), undefined, { signal }).catch(() => undefined);
      }
    }
  }
}
