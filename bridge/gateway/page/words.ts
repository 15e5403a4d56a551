/** Formats times, counts, states and advice for the dashboard. */
import type { Doing, Failure, Machine } from '../src/core/fleet.ts';
import type { JobSummary } from '../src/core/history.ts';

const UNITS: readonly (readonly [seconds: number, name: string])[] = [
  [86_400, 'd'],
  [3_600, 'h'],
  [60, 'min'],
  [1, 's'],
];

/** Formats the time from `at` to `now` in its largest unit, such as `4 min`. */
export function age(at: string | null, now: number): string {
  if (at === null) return '–';
  const seconds = Math.max(0, Math.round((now - Date.parse(at)) / 1_000));
  const [size, name] = UNITS.find(([unit]) => seconds >= unit) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${name}`;
}

export function timeLeft(until: string, now: number): string {
  const minutes = Math.round((Date.parse(until) - now) / 60_000);
  // Show both hours and minutes, because `age` would round 119 minutes down to 1 h.
  if (minutes > 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return age(new Date(now).toISOString(), Date.parse(until));
}

export function count(number: number, one: string, many = `${one}s`): string {
  return `${number.toLocaleString('en')} ${number === 1 ? one : many}`;
}

export const STATES: Readonly<Record<Machine['state'], string>> = {
  online: 'online',
  paused: 'paused',
  draining: 'draining',
  quarantined: 'quarantined',
  away: 'offline',
};

/** Describes a runner's current activity for a job. */
export function doing({ state, op, stage }: Doing): string {
  if (state === 'offered') return 'starting';
  if (state === 'stopping') return 'stopping';
  if (state === 'away') return 'runner offline';
  if (op === null && stage === null) return 'idle';
  return op === null || stage === null || op === stage ? (op ?? stage ?? '') : `${op}: ${stage}`;
}

/**
 * Formats the speed and the time left, such as `0.26x, 0:09 left`. It parses them from the runner's progress text,
 * because `progress` in ReelBolt's protocol has no field for these figures.
 */
export function pace(detail: string | null): string {
  const [speed, left] = [/speed ([\d.]+)x/, /eta ([\d:]+)/].map((pattern) => pattern.exec(detail ?? '')?.[1]);
  if (speed === undefined) return detail ?? '';
  return `${Number(speed).toPrecision(2)}x${left === undefined ? '' : `, ${left} left`}`;
}

export function stateOf({ state, cancel, finishedAt, error }: JobSummary): string {
  if (error?.code === 'handed_back') return 'handed back';
  if (cancel !== null && finishedAt === null) return 'stopping';
  return state === 'Queued' ? 'waiting' : state === 'Assigned' ? 'starting' : state.toLowerCase();
}

/** Why a job failed, waits or was cancelled. */
export function reasonOf({ error, waiting, cancel }: JobSummary): string {
  if (error?.code === 'handed_back')
    return `${error.message}. Nothing failed: its engine client can continue the work in a new job.`;
  if (error !== null) return `${error.op ?? ''} ${error.code}: ${error.message}`.trim();
  if (cancel?.why === 'abandoned') return 'abandoned by its engine client';
  return waiting?.message ?? (cancel?.why === 'cancelled' ? '' : (cancel?.why ?? ''));
}

/**
 * Returns advice on what to do after a failure. If the runner is quarantined for the job's task, the advice is to check
 * that runner, even if the failure was attributed to the input.
 */
export function advice({ reason, machine, task, taskQuarantine }: Failure): string {
  const lost = `${machine ?? 'The runner'} became unreachable during the job.`;
  if (taskQuarantine != null) {
    const quarantined = `${machine} is quarantined for the task ${task} (${taskQuarantine.code}). Check the task on that runner.`;
    return reason === 'platform' ? `${lost} ${quarantined}` : quarantined;
  }
  if (reason === 'input') return 'Fix the input or the arguments, then submit the job again.';
  return reason === 'runner' ? `Check ${machine ?? 'the runner'}.` : lost;
}
