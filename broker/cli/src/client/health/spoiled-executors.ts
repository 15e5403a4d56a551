/** Warns of executors in which several jobs in a row have ended with an unhandled exception. */
import { type StatsView, shellWord } from '@reelhost/protocol/internal';
import { formatMoment } from '../../terminal/amounts.js';
import type { Trouble } from './trouble.js';

const CAUSE = 'three jobs in a row ended with an unhandled exception';

export function spoiledWarnings(stats: StatsView | null): Trouble[] {
  return (stats?.spoiled ?? []).map(({ executor, state, at, job_id: jobId }) => {
    const see = `see the last one: reelhost jobs ${jobId.slice(0, 8)}`;
    if (state === 'failing' || state === 'in_session') {
      const why =
        state === 'failing' ? 'a new process has not helped' : 'its process is kept because it held a session';
      const fix = `${see}; for a new process: reelhost restart ${shellWord(executor)}`;
      return { code: 'executor_failing', message: `${executor}: ${CAUSE}, and ${why}`, fix };
    }
    const what = state === 'replacing' ? 'is being replaced' : `was replaced at ${formatMoment(new Date(at))}`;
    const since = state === 'recovered' ? '; a job has succeeded since' : '';
    return { code: 'executor_replaced', message: `${executor} ${what}, because ${CAUSE}${since}`, fix: see };
  });
}
