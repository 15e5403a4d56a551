/** How far a program is, in a few words and as a bar. */
import { outageIn } from '@reelhost/daemon/internal';

/** Stands for the report of an outage, which a command explains once for all jobs. */
export const FOR_GATEWAY = 'waiting for the gateway';

/** What a program says of itself; null for what it does not know. */
export interface ProgressFacts {
  readonly stage?: string | null;
  readonly percent: number | null;
  readonly detail: string | null;
  readonly suspended?: boolean;
}

/** `████████░░░░`; empty for an unknown share. */
export function progressBar(percent: number | null, width: number): string {
  const full = Math.round(((percent ?? 0) / 100) * width);
  return `${'█'.repeat(full)}${'░'.repeat(width - full)}`;
}

/** `54 %   7.2x   0:12 left`. Of ffmpeg's words only the useful ones stay, and the words of others stay as they are. */
export function progressText({ stage, percent, detail, suspended }: ProgressFacts): string {
  if (outageIn(detail) !== undefined) return FOR_GATEWAY;
  if (stage === 'paused')
    return `${suspended === true ? 'suspended' : stage}${percent === null ? '' : ` at ${Math.floor(percent)} %`}${detail ? `: ${detail}` : ''}`;
  const found = (pattern: RegExp): string | undefined => pattern.exec(detail ?? '')?.[1];
  const [speed, left, time] = [found(/speed ([\d.]+)x/), found(/eta ([\d:]+)/), found(/time ([\d:.]+)/)];
  const isFfmpeg = speed !== undefined || left !== undefined || time !== undefined;
  const facts = [
    percent !== null ? `${Math.floor(percent)} %` : time === undefined ? '' : `${time} written`,
    speed === undefined ? '' : `${Number(Number(speed).toPrecision(2))}x`,
    left === undefined ? '' : `${left} left`,
    isFfmpeg ? '' : (detail ?? ''),
  ];
  return facts.filter((fact) => fact !== '').join('   ') || stage || 'waiting';
}
