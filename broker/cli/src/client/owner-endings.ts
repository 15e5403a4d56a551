/** What it costs a gateway's job when the host's owner takes the host back, from the facts that the bridge records. */
import type { BridgeJob } from '@reelhost/daemon/host-files';
import { formatMoment } from '../terminal/amounts.js';

/** The reasons with which the bridge closes the job's session. */
export const HANDED_BACK_REASON = 'handed_back';
export const OWNER_STOPPED_REASON = 'owner_stopped';
export const PAUSE_TOO_LONG_REASON = 'pause_too_long';

/** How the history names each of them. */
export const OWNER_ENDINGS: ReadonlyMap<string, string> = new Map([
  [HANDED_BACK_REASON, 'handed back to the gateway'],
  [OWNER_STOPPED_REASON, 'its workflow run failed'],
  [PAUSE_TOO_LONG_REASON, 'paused too long, so its workflow run failed'],
]);

/** A bridge up to 0.4.0 calls every end a hand-back, and does not report `isReplayed`. */
export const OLDER_BRIDGE =
  'the bridge is older than this command: at ReelBolt, an analysis or a compile fails its run instead';

export type PauseLimits = Required<Pick<BridgeJob, 'resumeBy' | 'finishBy'>>;

/** The jobs that `pause --now` suspends, the most urgent first. */
export function withPauseLimits<Job extends Partial<PauseLimits>>(jobs: readonly Job[]): (Job & PauseLimits)[] {
  return jobs
    .filter((job): job is Job & PauseLimits => job.resumeBy !== undefined && job.finishBy !== undefined)
    .sort((a, b) => a.resumeBy.localeCompare(b.resumeBy));
}

/** `resume by 10:15 and finish by 10:42, or its workflow run fails`. */
export function describePauseLimits({ resumeBy, finishBy }: PauseLimits): string {
  const [resume, finish] = [resumeBy, finishBy].map((time) => formatMoment(new Date(time)));
  return `resume ${resume === finish ? '' : `by ${resume} `}and finish by ${finish}, or its workflow run fails`;
}
