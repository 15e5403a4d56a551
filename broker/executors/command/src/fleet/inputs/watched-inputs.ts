/**
 * Applies stricter rules to the inputs of a watch's job, which runs unattended on a folder that others may write to.
 */
import { realpath } from 'node:fs/promises';
import { resolve } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { TaskError } from '@reelhost/sdk';
import type { NamedPath } from '../../files/input-scan.js';
import { outFolderOf } from '../../files/out-name.js';

/** @param isFromWatch called only if an input breaks a rule @throws TaskError `invalid_args` */
export async function checkWatched(
  named: readonly NamedPath[],
  out: string | undefined,
  isFromWatch: () => Promise<boolean>,
): Promise<void> {
  const problem =
    linkProblem(named) ?? (out === undefined ? undefined : await feedbackProblem(named, outFolderOf(out)));
  if (problem !== undefined && (await isFromWatch())) throw new TaskError('invalid_args', problem, { final: true });
}

function linkProblem(named: readonly NamedPath[]): string | undefined {
  const link = named.find(({ path, real }) => resolve(path) !== real);
  return (
    link &&
    `${link.path} is a link or lies behind one; a watched job follows no link, so if it is your own, write its target instead`
  );
}

async function feedbackProblem(named: readonly NamedPath[], outFolder: string): Promise<string | undefined> {
  // The output folder may not exist yet.
  const folder = await realpath(outFolder).catch(() => resolve(outFolder));
  const holder = named.find(({ real }) => isWithin(folder, real));
  return (
    holder &&
    `the outputs go into the input ${holder.path}, so later jobs would get them as inputs; give the watch an out folder outside it`
  );
}
