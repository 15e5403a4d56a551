/**
 * Takes and releases the bridge's hold, which reserves resources such as a GPU at the broker. Each bridge process has
 * at most one hold, whose random id stays the same across reconnects.
 */
import { randomUUID } from 'node:crypto';
import type { BrokerClient } from '@reelhost/sdk';
import type { HoldRequest, HoldState, WorkEvent } from '../core/work.js';

export class HoldKeeper {
  readonly #id = randomUUID();

  constructor(private readonly emit: (event: WorkEvent) => void) {}

  async take(client: BrokerClient | null, ticket: number, request: HoldRequest): Promise<void> {
    let answer: { state: HoldState; message: string } = { state: 'unknown', message: 'the broker is not available' };
    try {
      if (client !== null) answer = await client.hold({ id: this.#id, ...request });
    } catch {
      // The state stays `unknown`, so the upstream asks again.
    }
    this.emit({ kind: 'holdAnswered', ticket, ...answer });
  }

  /** Releases the hold. Errors are ignored, because the upstream repeats a lost release after a reconnect. */
  release(client: BrokerClient | null): void {
    client?.release(this.#id).catch(() => undefined);
  }
}
