/** Reports executions that should have stopped, but still run and block other jobs. */
import { shellWord } from '@reelhost/protocol/internal';
import type { BrokerStatus } from '../client/health/broker-status.js';
import type { Trouble } from '../client/health/trouble.js';
import { jobName } from '../client/host/patience.js';
import type { UpPartStatus } from '../client/state-dir/status-file.js';

/**
 * Returns one problem for each executor whose work does not stop and so blocks other jobs. The message includes the
 * remedy, because `health` prints no `fix`.
 */
export function stuckTroubles({ stats }: BrokerStatus, parts: readonly UpPartStatus[]): Trouble[] {
  const byExecutor = new Map(
    stats?.stuck_work?.filter(({ blocking }) => blocking).map((work) => [work.executor, work]),
  );
  return [...byExecutor.values()].map(({ executor, task, job_id: jobId }) => {
    const isSupervised = parts.some((part) => part.executor === executor);
    const remedy = isSupervised
      ? `to end it: reelhost restart ${shellWord(executor)}`
      : `restart the process of executor ${executor}`;
    const message = `${jobName({ task, jobId })} has been stopping for over a minute, and jobs wait behind it; ${remedy}`;
    const fix = 'the host does that by itself for an executor of your own that has timeout_sec in its [[executor]]';
    return { code: 'work_stuck', message, fix };
  });
}
