/** Reports the progress of a render, and stops one that makes none. The ops `exec` and `render` share it. */
import { awakeClock } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { Command, CommandEnd } from '../box/box.js';
import type { Allowed } from '../core/exec-allow-list.js';
import { RenderProgress } from '../core/render-progress.js';
import type { WorkspaceRun } from './services.js';

/** The minimum time between two progress reports. */
const REPORT_MS = 250;

/**
 * Runs a command. If the command is or may be a render, this also reports its progress and aborts it when it stalls.
 * A script that may be a render is watched for stalls only after its first progress line.
 * @throws TaskError `timeout` if a render makes no progress for `stallSec`, and any error of `run.files.run`
 */
export async function runWatched(
  { argv, progress: shown }: Allowed,
  command: Omit<Command, 'argv'>,
  run: WorkspaceRun,
): Promise<CommandEnd> {
  if (shown === undefined) return run.files.run({ ...command, argv });
  const { stallSec } = run.services;
  const progress = new RenderProgress();
  const stall = new AbortController();
  const onStall = (): void => {
    const last = progress.latest;
    const where = last === undefined ? 'it had not begun' : `the last was ${last.stage}, ${last.detail}`;
    stall.abort(
      new TaskError('timeout', `the render made no progress for ${stallSec} s; ${where}`, { retryable: true }),
    );
  };
  // For a script, start the stall timer only at its first progress line, because a healthy script may never print one.
  let cancelWatch = shown === 'possible' ? undefined : awakeClock.after(stallSec * 1_000, onStall);
  let reportedAt = Number.NEGATIVE_INFINITY;
  try {
    return await run.files.run({
      ...command,
      argv,
      signal: AbortSignal.any([command.signal, stall.signal]),
      onStdout(chunk) {
        command.onStdout(chunk);
        const report = progress.feed(chunk.toString('latin1'));
        if (report === undefined) return;
        cancelWatch?.();
        cancelWatch = awakeClock.after(stallSec * 1_000, onStall);
        const now = performance.now();
        if (now - reportedAt < REPORT_MS) return;
        reportedAt = now;
        run.progress(report);
      },
    });
  } finally {
    cancelWatch?.();
  }
}
