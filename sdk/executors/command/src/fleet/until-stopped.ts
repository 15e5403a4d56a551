import type { Logger } from '@reelhost/daemon';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import type { Executor } from '@reelhost/sdk';

/** Serves until a stop signal. A second one ends the grace of running jobs. */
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
