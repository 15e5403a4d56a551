/**
 * Decides which signals interrupt a command that waits for jobs. Most such commands cancel their jobs when interrupted,
 * but a shutdown of the machine must not cancel jobs. So on SIGTERM the command asks systemd whether the machine is
 * shutting down, and if so it exits without cancelling them.
 */
import { enclosingJob } from './enclosing-job.js';
import { isSystemStopping } from './system-state.js';

export interface InterruptOptions {
  /** Once this promise has settled, SIGINT and SIGTERM end the process at once instead of aborting the wait. */
  readonly until?: Promise<unknown>;
  /** Every SIGTERM aborts at once, without a query to systemd. */
  readonly abortsAtShutdown?: boolean;
}

/** How long a further SIGTERM is ignored, and a SIGHUP deferred, after a SIGTERM has been checked with systemd. */
const SAME_SIGNAL_MS = 250;

/**
 * Returns an `AbortSignal` that the first SIGINT aborts, or the first SIGTERM unless the machine is shutting down. A
 * repeat of the same signal ends the process, except that a SIGTERM right after the first may be ignored.
 */
export function interruptSignal({ until, abortsAtShutdown = false }: InterruptOptions = {}): AbortSignal {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  const onTerminate = (): void => {
    // Ignore a quick repeat of a SIGTERM that an earlier `interruptSignal` has handled, so that the repeat does not
    // abort a second wait that the command has begun since.
    if (process.listeners('SIGTERM').includes(ignoreRepeat)) return;
    // Inside a job, abort even during a shutdown. The job's next attempt submits its work again, so jobs that were left
    // queued would run twice.
    if (!abortsAtShutdown && enclosingJob() === undefined) dieIfSystemStops();
    process.off('SIGTERM', onTerminate);
    abort();
  };
  const release = (): void => void process.off('SIGINT', abort).off('SIGTERM', onTerminate);
  process.once('SIGINT', abort).on('SIGTERM', onTerminate);
  until?.then(release, release);
  return controller.signal;
}

/**
 * Ends this process by SIGTERM if the system is shutting down. Otherwise it briefly shields the process from the
 * signals that follow a SIGTERM, so that the process can cancel its jobs. The second SIGTERM that `timeout` sends is
 * ignored, and the SIGHUP of a terminal that was stopped too is deferred.
 */
function dieIfSystemStops(): void {
  let hasHungUp = false;
  const deferHangUp = (): void => {
    hasHungUp = true;
  };
  process.on('SIGTERM', ignoreRepeat).on('SIGHUP', deferHangUp);
  if (isSystemStopping()) process.removeAllListeners('SIGTERM').kill(process.pid, 'SIGTERM');
  setTimeout(() => {
    process.off('SIGTERM', ignoreRepeat).off('SIGHUP', deferHangUp);
    if (hasHungUp) process.kill(process.pid, 'SIGHUP');
  }, SAME_SIGNAL_MS).unref();
}

function ignoreRepeat(): void {
  // This listener is empty, because its mere presence keeps SIGTERM from ending the process.
}
