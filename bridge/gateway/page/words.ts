/** Formats times, counts and advice for the dashboard. */
import type { Failure } from '../src/core/fleet.ts';
import type { Sequel } from '../src/core/history.ts';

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

/**
 * Formats the speed and the time left, such as `0.26x, 0:09 left`. It parses them from the runner's progress text,
 * because `progress` in ReelBolt's protocol has no field for these figures.
 */
export function pace(detail: string | null): string {
  const [speed, left] = [/speed ([\d.]+)x/, /eta ([\d:]+)/].map((pattern) => pattern.exec(detail ?? '')?.[1]);
  if (speed === undefined) return detail ?? '';
  return `${Number(speed).toPrecision(2)}x${left === undefined ? '' : `, ${left} left`}`;
}

export function sequelOf({ hasLaterAttempt, hasGoneElsewhere }: Sequel): string {
  if (hasGoneElsewhere) return 'The job has gone on elsewhere, in a later attempt.';
  return hasLaterAttempt ? 'The job has a later attempt.' : '';
}

/** The codes that name a fault in the input or the arguments. The class `input` does not, because it is the default. */
const BAD_INPUT =
  /^(?:invalid_args|no_video|no_audio|unknown_preset|input_(?:unreadable|incomplete|damaged|unsupported|too_large))$/;
/** From this exit code on, the program could not start or was killed. */
const SHELL_EXIT = 126;
/** A shell's codes for a program that is not executable, or not found. */
const CANNOT_START = ['exit_126', 'exit_127'];

/** Returns what to do after a failure, but only as far as the attempt's own record shows the cause. */
export function advice({ reason, code, machine, task, endedJob, hasLaterAttempt }: Failure): string {
  if (task != null && CANNOT_START.includes(code))
    return `Check ${machine ?? 'the runner'}: a program of this task is missing there, or cannot start.`;
  if (reason === 'runner' && (code === 'disk_full' || code.endsWith('_unavailable')))
    return `Check ${machine ?? 'the runner'}, for example with "reelhost doctor".`;
  if (reason !== 'input' || !endedJob || hasLaterAttempt) return '';
  if (BAD_INPUT.test(code)) return 'Fix the input or the arguments, then submit the job again.';
  const isOwnExit = Number(/^exit_(\d+)$/.exec(code)?.[1]) < SHELL_EXIT;
  return isOwnExit ? 'Fix the input or the arguments if this message blames them.' : '';
}
