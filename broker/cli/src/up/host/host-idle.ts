/** Detects when an on-demand host, which a command such as `submit` has started, has nothing left to do. */
import { lineageOf } from '@reelhost/daemon/platform/proc-file';
import { ANSWER_WITHIN_MS, askBroker, readBrokerStatus } from '../../client/health/broker-status.js';
import { readSchedules } from '../../client/jobs/schedule-list.js';

const IDLE_POLL_MS = 30_000;
/** How long the host waits for work before it ends. */
const IDLE_MS = 10 * 60_000;

/** Calls `onIdle` after the host has been idle for `IDLE_MS`. Returns a function that stops polling. */
export function watchIdle(socket: string, onIdle: () => void): () => void {
  let busyAt = Date.now();
  const poll = async (): Promise<void> => {
    if (!(await isIdle(socket, process.pid))) busyAt = Date.now();
    else if (Date.now() - busyAt > IDLE_MS) onIdle();
  };
  const timer = setInterval(() => void poll(), IDLE_POLL_MS);
  return () => clearInterval(timer);
}

/**
 * Whether the host has no unfinished job, no schedule and no client from outside. A client below `up` does not count,
 * because it would keep running the very host that keeps it running.
 */
export async function isIdle(socket: string, upPid: number): Promise<boolean> {
  const { stats } = await readBrokerStatus(socket);
  const live = ['scheduled', 'available', 'executing', 'retryable'];
  if (stats === null || live.some((state) => stats.journal.jobs[state])) return false;
  if (stats.client_pids?.some((pid) => !lineageOf(pid).includes(upPid))) return false;
  return (await askBroker(socket, ANSWER_WITHIN_MS, readSchedules).catch(() => null))?.length === 0;
}
