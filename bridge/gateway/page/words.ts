/** Facts as words. */
import type { Doing, Failure, Machine, QueueRow } from '../src/core/fleet.ts';

const UNITS: readonly (readonly [seconds: number, name: string])[] = [
  [86_400, 'd'],
  [3_600, 'h'],
  [60, 'min'],
  [1, 's'],
];

/** `4 min`: the time from `at` to `now`, in its largest unit. */
export function age(at: string | null, now: number): string {
  if (at === null) return '–';
  const seconds = Math.max(0, Math.round((now - Date.parse(at)) / 1_000));
  const [size, name] = UNITS.find(([unit]) => seconds >= unit) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${name}`;
}

export function count(number: number, one: string, many = `${one}s`): string {
  return `${number.toLocaleString('en')} ${number === 1 ? one : many}`;
}

export const STATES: Readonly<Record<Machine['state'], string>> = {
  online: 'online',
  paused: 'paused',
  draining: 'takes no new work',
  quarantined: 'quarantined',
  away: 'away',
};

/** What a machine does for a job now. */
export function doing({ state, op, stage }: Doing): string {
  if (state === 'offered') return 'begins';
  if (state === 'stopping') return 'stops';
  if (state === 'away') return 'machine away';
  if (op === null && stage === null) return 'waits';
  return op === null || stage === null || op === stage ? (op ?? stage ?? '') : `${op}: ${stage}`;
}

/** `0.26x, 0:09 left`: the part of a machine's words about its progress that people look for. */
export function pace(detail: string | null): string {
  const [speed, left] = [/speed ([\d.]+)x/, /eta ([\d:]+)/].map((pattern) => pattern.exec(detail ?? '')?.[1]);
  if (speed === undefined) return detail ?? '';
  return `${Number(speed).toPrecision(2)}x${left === undefined ? '' : `, ${left} left`}`;
}

/** What helps when nobody can do waiting jobs. */
export function cure({ jobType, target, unservedOrg }: QueueRow): string {
  const whose = target === 'CloudPool' ? 'a machine of the pool' : `a machine of ${unservedOrg}`;
  return `Connect ${whose} that offers ${jobType}.`;
}

/** What to do after a failure. */
export function advice({ reason, machine }: Failure): string {
  if (reason === 'input') return 'Fix the input or the arguments, then submit the job again.';
  if (reason === 'runner') return `Look at ${machine ?? 'the machine'}, then order again.`;
  return `${machine ?? 'The machine'} was lost in the middle of the work. Order again.`;
}
