/** Formats a program's progress as a short text and as a bar. */

import { outageIn } from '@reelhost/daemon/gateway/gateway-outage';
import { formatTime } from '@reelhost/media/internal';
import type { ReportedFacts } from '@reelhost/protocol/internal';

/**
 * The text shown for a job that reports its gateway as unavailable. It omits the details, because the command prints
 * those once for all jobs.
 */
export const FOR_GATEWAY = 'waiting for the gateway';

/** The progress that a program reports. Unknown values are null. */
export interface ProgressFacts extends ReportedFacts {
  readonly stage?: string | null;
  readonly percent: number | null;
  readonly detail: string | null;
  readonly suspended?: boolean;
}

type ShownPace = {
  readonly speed: number | undefined;
  readonly left: string | undefined;
  readonly time: string | undefined;
};

/** Draws a bar such as `████████░░░░`, which is empty if the percentage is unknown. */
export function progressBar(percent: number | null, width: number): string {
  const full = Math.round(((percent ?? 0) / 100) * width);
  return `${'█'.repeat(full)}${'░'.repeat(width - full)}`;
}

/**
 * Formats progress as `54 %   7.2x   0:12 left`. ffmpeg's detail is reduced to its useful figures, and the detail of
 * other programs is shown unchanged.
 */
export function progressText(progress: ProgressFacts, { withSpeed = true } = {}): string {
  const { stage, percent, detail, suspended } = progress;
  if (outageIn(progress) !== undefined) return FOR_GATEWAY;
  if (stage === 'paused')
    return `${suspended === true ? 'suspended' : stage}${percent === null ? '' : ` at ${Math.floor(percent)} %`}${detail ? `: ${detail}` : ''}`;
  const { speed, left, time } = paceOf(progress);
  const isFfmpeg = speed !== undefined || left !== undefined || time !== undefined;
  const facts = [
    percent !== null ? `${Math.floor(percent)} %` : time === undefined ? '' : `${time} written`,
    speed === undefined || !withSpeed ? '' : `${Number(speed.toPrecision(2))}x`,
    left === undefined ? '' : `${left} left`,
    isFfmpeg ? '' : (detail ?? ''),
  ];
  return facts.filter((fact) => fact !== '').join('   ') || stage || 'waiting';
}

function paceOf({ pace, detail }: ProgressFacts): ShownPace {
  if (pace === undefined) return paceInText(detail ?? '');
  const [left, time] = [pace.eta, pace.time].map((sec) => (sec === undefined ? undefined : formatTime(sec)));
  return { speed: pace.speed, left, time };
}

/**
 * Parses an encode's speed, time left and time written from a progress report's `detail`. A report lacks the `pace`
 * field if it comes from a runner through ReelBolt's protocol.
 */
function paceInText(detail: string): ShownPace {
  const [speed, left, time] = [/speed ([\d.]+)x/, /eta ([\d:]+)/, /time ([\d:.]+)/].map(
    (label) => label.exec(detail)?.[1],
  );
  return { speed: speed === undefined ? undefined : Number(speed), left, time };
}
