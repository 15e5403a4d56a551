import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import type { Executor } from '@reelhost/sdk';

/** Runs an executor until a stop signal. A second signal ends the grace period of running jobs. */
export async function untilStopped(executor: Executor, log: Logger, facts: object = {}): Promise<void> {
  const endSignals = onStopSignal(() => void executor.stop(executor.state === 'stopping' ? { graceMs: 0 } : {}));
  try {
    await executor.start();
    if (executor.state === 'ready') log.info({ event: 'executor.ready', ...facts });
    await executor.finished;
  } finally {
    endSignals();
  }
}
