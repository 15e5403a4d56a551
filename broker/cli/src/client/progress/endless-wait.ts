/** Detects that a command which runs inside a job would wait forever for another job, by polling the broker. */
import type { BrokerClient } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { withShortIds } from '../../terminal/wait-reasons.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { inspect } from '../connect/connection.js';
import { shortId } from '../jobs/job-ids.js';

const POLL_MS = 1_000;

export class EndlessWait {
  error: CommandError | undefined;
  /** Resolves when `error` is set. */
  readonly found: Promise<void>;
  #isPolling = false;
  #timer: NodeJS.Timeout | undefined;

  /**
   * `awaited` returns the id of the first unfinished job among those that the command waits for. Checking only that job
   * suffices, because any job that never ends eventually becomes the first.
   */
  constructor(client: BrokerClient, awaited: () => string) {
    this.found = new Promise((resolve) => {
      const poll = async (): Promise<void> => {
        if (!client.isConnected || this.#isPolling) return;
        this.#isPolling = true;
        const { data: job } = await inspect(client, 'job', { id: awaited() }).finally(() => {
          this.#isPolling = false;
        });
        if (job.waiting?.endless === undefined) return;
        const why = withShortIds(job.waiting.endless);
        const message = `this job would wait forever for job ${shortId(job)}: ${why}; to run work within a job, use --step NAME`;
        this.error = new CommandError(ExitCode.unexpected, message);
        resolve();
      };
      // Ignore a failed poll, because another one follows.
      if (enclosingJob() !== undefined) this.#timer = setInterval(() => void poll().catch(() => undefined), POLL_MS);
    });
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
