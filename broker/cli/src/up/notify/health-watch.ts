/** Detects when `unhealthy` is due, by running the checks of `reelhost health` regularly. */
import { redactLine } from '@reelhost/sdk';
import type { Trouble } from '../../client/health/trouble.js';
import { HealthRule, unhealthyNotice } from '../../core/host-notices.js';
import type { Notice } from '../../core/notices.js';
import type { NotifyHost } from './notify-host.js';

const POLL_MS = 5_000;

export class HealthWatch {
  readonly #rule = new HealthRule();
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly host: NotifyHost,
    private readonly announce: (notice: Notice) => void,
  ) {
    this.#timer = setTimeout(() => void this.#poll(), 0);
  }

  /**
   * Returns the `unhealthy` notice about a component that was given up and so ends the host. Returns undefined if the
   * host has already been announced as unhealthy. Never rejects.
   */
  async lastNotice(givenUp: string): Promise<Notice | undefined> {
    return this.#rule.failedForGood()
      ? unhealthyNotice((await this.#readHealth())?.troubles ?? [], givenUp)
      : undefined;
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  async #poll(): Promise<void> {
    const health = await this.#readHealth();
    // Stop polling once the host is stopping: `health` can fail during a drain, and a stop is never undone.
    if (this.#timer === undefined || this.host.isStopping()) return;
    if (health !== undefined && this.#rule.looked(health.troubles.length === 0, performance.now(), health.hasCrash))
      this.announce(unhealthyNotice(health.troubles));
    this.#timer = setTimeout(() => void this.#poll(), POLL_MS);
  }

  /** Reads the host's problems, or returns undefined if that fails. */
  async #readHealth(): Promise<{ troubles: Trouble[]; hasCrash: boolean } | undefined> {
    const { socket, stateDir, log } = this.host;
    try {
      // Import these modules lazily, so that a host that does not announce `unhealthy` never loads them.
      const { readHostStatus } = await import('../../status/host-status.js');
      const { hasCrashTrouble } = await import('../../client/health/part-troubles.js');
      const { WATCH_HELD } = await import('../../status/watches.js');
      const { troubles, up, broker } = await readHostStatus({ socket, stateDir });
      return {
        troubles: troubles.map((trouble) => ({ ...trouble, message: redactLine(trouble.message) })),
        hasCrash:
          troubles.some(({ code }) => code === WATCH_HELD) || (up?.alive === true && hasCrashTrouble(up, broker)),
      };
    } catch (error) {
      log('warn', 'notify.failed', { reason: `cannot read the host's health: ${(error as Error).message}` });
      return undefined;
    }
  }
}
