/** Counts, for Prometheus, the jobs that this gateway has assigned to runners or seen end since its start. */
import type { JobState } from '../core/transitions.js';

/**
 * Why a job ended. `input`, `runner` and `platform` are the job's failure classes. `owner` means that the host's owner
 * handed the job back.
 */
export type EndReason = 'none' | 'input' | 'runner' | 'platform' | 'owner';

/**
 * All combinations of outcome and reason. Each counter starts at 0, so that no series is missing on an idle gateway.
 */
const ENDS: readonly (readonly [JobState, EndReason])[] = [
  ['Succeeded', 'none'],
  ['Cancelled', 'none'],
  ['Failed', 'input'],
  ['Failed', 'runner'],
  ['Failed', 'platform'],
  ['Failed', 'owner'],
  ['Expired', 'platform'],
];

export class Tally {
  claims = 0;
  readonly #ended = new Map(ENDS.map(([state, reason]) => [`${state} ${reason}`, 0]));

  /** Counts a job's new state, if it is terminal. `claimed` is the class of its failure, if the runner named one. */
  moved(state: JobState, claimed: EndReason = 'platform'): void {
    const reason = state === 'Failed' ? claimed : state === 'Expired' ? 'platform' : 'none';
    const end = `${state} ${reason}`;
    const before = this.#ended.get(end);
    if (before !== undefined) this.#ended.set(end, before + 1);
  }

  get ended(): { readonly outcome: string; readonly reason: string; readonly count: number }[] {
    return [...this.#ended].map(([end, count]) => {
      const [state = '', reason = ''] = end.split(' ');
      return { outcome: state.toLowerCase(), reason, count };
    });
  }
}
