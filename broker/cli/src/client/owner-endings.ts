/** What it costs a gateway's job when the host's owner takes the host back, from the facts that the bridge records. */
import type { BridgeJob } from '@reelhost/daemon/host-files';
import { count, formatMoment } from '../terminal/amounts.js';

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

/** The ids of the gateway's jobs, by what `--now` does to them. A job whose `close` runs has delivered its results. */
export function endedNow(remote: readonly BridgeJob[]): { handedBack: string[]; failedRuns: string[] } {
  const idsOf = (isReplayed: boolean): string[] =>
    remote
      .filter((job) => job.isReplayed === isReplayed && !job.ending && job.op !== 'close')
      .map(({ jobId }) => jobId);
  return { handedBack: idsOf(true), failedRuns: idsOf(false) };
}

export function describeFailedRuns(runs: number): string {
  return `this fails ${count(runs, 'workflow run')} at the gateway, which must be started again`;
}

/** The price of ending the bridge while the host runs on. Nothing continues suspended jobs for that. */
export function drainPriceLines(remote: readonly BridgeJob[], isSuspended: boolean): string[] {
  const runs = endedNow(remote).failedRuns.length;
  if (runs === 0) return [];
  return [
    `${count(runs, 'job')} must finish within drain_limit_sec, or the workflow run fails`,
    ...(isSuspended ? ['suspended jobs cannot finish until "reelhost resume"'] : []),
  ];
}
