/** Detects when an on-demand host, which a command such as `submit` has started, has nothing left to do. */
import { ANSWER_WITHIN_MS, askBroker, readBrokerStatus } from '../../client/health/broker-status.js';
import { readSchedules } from '../../client/jobs/schedule-list.js';

const IDLE_POLL_MS = 30_000;
/** How long the host waits for work before it ends. */
const IDLE_MS = 10 * 60_000;

/** Calls `onIdle` after `IDLE_MS` without an unfinished job or a schedule. Returns a function that stops polling. */
export function watchIdle(socket: string, onIdle: () => void): () => void {
  let busyAt = Date.now();
  const poll = async (): Promise<void> => {
    const { stats } = await readBrokerStatus(socket);
    const live = ['scheduled', 'available', 'executing', 'retryable'];
    const isIdle = stats !== null && live.every((state) => !stats.journal.jobs[state]);
    const schedules = isIdle ? await askBroker(socket, ANSWER_WITHIN_MS, readSchedules).catch(() => null) : null;
    if (schedules?.length !== 0) busyAt = Date.now();
    else if (Date.now() - busyAt > IDLE_MS) onIdle();
  };
  const timer = setInterval(() => void poll(), IDLE_POLL_MS);
  return () => clearInterval(timer);
}
