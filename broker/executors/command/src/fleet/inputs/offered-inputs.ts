/**
 * Turns the input files that a sender has staged into the files for one run of an offered task. The run gets copies,
 * because a program may change its inputs.
 */
import { constants, copyFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pinAt } from '@reelhost/daemon/cache/pins';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { inputLimitsOf } from '@reelhost/daemon/tasks/offered-args';
import type { Offer } from '@reelhost/daemon/tasks/offers';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import type { TaskRequest } from '../task-op.js';
import { copyInputs, type InputCopy } from './input-copy.js';
import { LIST_NAME, packName } from './input-list.js';

/** @param folder a new folder in the session, for the copies @throws TaskError */
export async function prepareInputs(
  offer: Offer,
  request: Pick<TaskRequest, 'file' | 'inputs'>,
  folder: string,
  job: TaskContext,
): Promise<InputCopy> {
  const copy = await copyStaged(offer, request, folder, job);
  if (offer.needsFile && !Object.hasOwn(copy.args, 'file'))
    throw new TaskError('invalid_args', `${offer.task} needs a file; submit it with file=PATH`);
  return copy;
}

async function copyStaged(
  offer: Offer,
  { file, inputs }: Pick<TaskRequest, 'file' | 'inputs'>,
  folder: string,
  job: TaskContext,
): Promise<InputCopy> {
  if (inputs === undefined) {
    const [staged] = await isolate(file === undefined ? [] : [file], job);
    makePrivateFolder(folder);
    if (staged === undefined || file === undefined) return { args: {}, widen: (bounds) => bounds };
    await copyFile(staged, join(folder, file), constants.COPYFILE_FICLONE);
    return { args: { file: join(folder, file) }, widen: (bounds) => bounds };
  }
  const { task, inputs: names = [] } = offer;
  if (names.length === 0)
    throw new TaskError(
      'invalid_args',
      `${task} takes no inputs; the host's owner can give it the sender's key inputs`,
    );
  const packNames = Array.from({ length: inputs.packs }, (_, index) => packName(index));
  const [list = '', ...packs] = await isolate([LIST_NAME, ...packNames], job);
  return await copyInputs({ list, packs }, { task, names, ...inputLimitsOf(offer) }, folder, job);
}

/**
 * Removes everything except `names` from the session's folder, because the task's program may load settings from any
 * folder above its files. The named files stay, because a repeated op needs them again.
 * @returns the path of each named file's content. Never write to it, because it may be an entry of the source cache
 */
async function isolate(names: readonly string[], { sessionDir = '', workspace }: TaskContext): Promise<string[]> {
  const paths: string[] = [];
  for (const name of names) paths.push(pinAt(sessionDir, name)?.path ?? (await workspace.input(name)).absolute);
  for (const name of await readdir(sessionDir)) if (!names.includes(name)) await removeTree(join(sessionDir, name));
  return paths;
}
