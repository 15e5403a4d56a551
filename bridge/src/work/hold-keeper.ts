/**
 * Takes and releases the bridge's hold, which reserves resources such as a GPU at the broker. Each bridge process has
 * at most one hold, whose random id stays the same across reconnects.
 */
import { randomUUID } from 'node:crypto';
import type { BrokerClient } from '@reelhost/sdk';
import type { HoldRequest, HoldState, WorkEvent } from '../core/work.js';
import { codeOf } from './broker-replies.js';

export class HoldKeeper {
  readonly #id = randomUUID();

  constructor(private readonly emit: (event: WorkEvent) => void) {}

  async take(client: BrokerClient | null, ticket: number, request: HoldRequest): Promise<void> {
    let answer: { state: HoldState; message: string } = { state: 'unknown', message: 'the broker is not available' };
    // Also send the flag `waits`, because a broker of release 0.4.0 does not know the list `waiters`.
    const waits = request.waiters.length > 0;
    try {
      if (client !== null) answer = await client.hold({ id: this.#id, ...request, waits });
    } catch (error) {
      if (['unknown_message', 'not_supported'].includes(codeOf(error))) {
        answer = { state: 'unsupported', message: 'the broker is too old to hold resources for it' };
      }
    }
    this.emit({ kind: 'holdAnswered', ticket, ...answer });
  }

  /** Releases the hold. Errors are ignored, because the upstream repeats a lost release after a reconnect. */
  release(client: BrokerClient | null): void {
    client?.release(this.#id).catch(() => undefined);
  }
}
