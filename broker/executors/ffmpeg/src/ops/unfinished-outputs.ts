/**
 * Removes the outputs of an interrupted op. An engine repeats that op in the same session, and without `-y` ffmpeg
 * would refuse to replace its own unfinished output.
 */
import { rm } from 'node:fs/promises';
import { interruptIfStopping } from '@reelhost/sdk/internal';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { resolveSessionPath } from '@reelhost/session-ops/session/session-path';
import type { CommandModel } from '../core/argv/model.js';
import { guardedNames } from '../core/argv/overwriting.js';

/**
 * Removes an op's outputs if the op was aborted because the executor is stopping. Call it only if none of the outputs
 * existed before the op.
 */
export async function removeUnfinished(model: CommandModel, { sessionDir, signal }: OpRun): Promise<void> {
  if (model.global.some(({ name }) => name === 'y') || !signal.aborted || !(await interruptIfStopping(signal))) return;
  for (const name of guardedNames(model)) {
    // `resolveSessionPath` refuses a link. Errors are ignored, because the repeated op reports a file that remains.
    await resolveSessionPath(sessionDir, name)
      .then(({ absolute }) => rm(absolute, { force: true }))
      .catch(() => undefined);
  }
}
