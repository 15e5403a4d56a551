/** Finds the files that are sent with a job: at most one file, or, with the key `inputs`, files and folders. */
import { realpath } from 'node:fs/promises';
import { basename } from 'node:path';
import type { MediaSession } from '@reelhost/engine';
import { SharedInput } from '@reelhost/engine/internal';
import type { JsonObject, TaskContext } from '@reelhost/sdk';
import type { InputGuard } from '../files/input-guard.js';
import { pathOf } from '../files/path-arguments.js';
import { savedWarnings } from '../files/saved-inputs.js';
import { requireFile } from './input-file.js';
import { readUntorn, singleFileAt } from './inputs/file-content.js';
import { type InputTask, SentInputs } from './inputs/sent-inputs.js';
import { inputName, type TaskRequest } from './task-op.js';
import { requireNoLog } from './unsent-log.js';

export interface SentFiles {
  /** The name of `file`, which the gateway shows in its lists of jobs. */
  readonly name: string | undefined;
  readonly request: Pick<TaskRequest, 'file' | 'inputs'>;
  readonly guard: InputGuard;
  stage(session: Pick<MediaSession, 'stage'>): Promise<void>;
  /** Warnings about files that have changed or are not sent. Read them after `stage`. */
  readonly warnings?: readonly string[];
  /** What to add to the error of a failed program. */
  readonly failureNote?: string;
  /** Releases the uploaded files. Call it when the job has ended. */
  release(): void;
}

/**
 * Finds and checks the files before any upload.
 * @returns the files, and as `values` the remaining arguments
 * @throws TaskError
 */
export async function findFiles(
  task: InputTask,
  args: JsonObject,
  out: string | undefined,
  job: TaskContext,
): Promise<{ files: SentFiles; values: JsonObject }> {
  const isPath = ([name]: readonly [string, unknown]): boolean => name === 'file' || task.inputs.includes(name);
  const paths = Object.fromEntries(Object.entries(args).filter(isPath));
  const values = Object.fromEntries(Object.entries(args).filter((entry) => !isPath(entry)));
  const files =
    task.inputs.length > 0 ? SentInputs.find(task, paths, out, job) : singleFile(task, paths['file'], out, job);
  return { files: await files, values };
}

async function singleFile(
  task: InputTask,
  value: unknown,
  out: string | undefined,
  job: TaskContext,
): Promise<SentFiles> {
  const release = (): void => undefined;
  if (value === undefined) return { name: undefined, request: {}, guard: '', stage: async () => undefined, release };
  const path = pathOf('file', value, job.cwd);
  await requireFile(path);
  const name = basename(path);
  const file = inputName(name);
  const at = Date.now();
  const real = await realpath(path);
  await requireNoLog(real);
  const found = { ...(await singleFileAt(real)), under: { place: path } };
  let warnings = await task.savedCheck.warningsFor(job, { files: [found], places: [path], records: [], out, at });
  const onChange = (): void => {
    warnings = savedWarnings([real]);
  };
  const input = new SharedInput({ bytes: Number(found.stats.size), open: () => readUntorn(found, onChange) });
  return {
    name,
    request: { file },
    guard: path,
    get warnings() {
      return warnings;
    },
    stage: (session) => session.stage(input, file),
    release: () => task.packCache.discard(input),
  };
}
