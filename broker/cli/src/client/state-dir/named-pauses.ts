/** Describes the pauses of tasks, executors and queues. */
import { type NamedPause, readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { labelOf, type PauseTarget, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { shellWord } from '@reelhost/protocol/internal';
import { formatMoment } from '../../terminal/amounts.js';
import { plain } from '../../terminal/terminal.js';

/** The arguments with which `pause` and `resume` select a target, quoted for a shell. */
export function argumentsOf({ kind, name }: PauseTarget): string {
  if (kind === 'queue') return `--queue ${shellWord(name)}`;
  return shellWord(kind === 'task' ? `task:${name}` : name);
}

/** Describes a pause, as in `queue cnn is paused until 18:00: new drivers`. */
export function describePause(pause: NamedPause): string {
  const { until, note } = pause;
  const end = until === null ? `"reelhost resume ${argumentsOf(pause)}"` : formatMoment(new Date(until));
  return plain(`${labelOf(pause)} is paused until ${end}${note === null ? '' : `: ${note}`}`);
}

/** Reads the pauses, and returns a test of whether one applies to the executor that the broker knows by a name. */
export function pausedExecutorTest(stateDir: string): (executor: string | null | undefined) => boolean {
  const pauses = readNamedPauses(stateDir);
  return (executor) => pauses.some((pause) => pausesExecutor(pause, executor));
}
