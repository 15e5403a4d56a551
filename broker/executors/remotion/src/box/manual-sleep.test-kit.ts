/** Replaces the timer between two checks of an engine, so that a test decides when each check runs. */
import { EventEmitter, once } from 'node:events';

export class ManualSleep {
  /** Every delay that was requested. */
  readonly delaysMs: number[] = [];
  readonly #events = new EventEmitter();

  readonly sleep = async (ms: number, signal: AbortSignal): Promise<void> => {
    this.delaysMs.push(ms);
    this.#events.emit('sleep');
    await once(this.#events, 'wake', { signal });
  };

  /** Ends the current delay, and resolves when the next one begins. */
  async advance(): Promise<void> {
    this.#events.emit('wake');
    await once(this.#events, 'sleep');
  }
}
