/** Checks that a job's single input file is readable, regular and small enough, before any of it is uploaded. */
import { access, constants, stat } from 'node:fs/promises';
import { TaskError } from '@reelhost/sdk';
import { SESSION_OPTIONS } from '@reelhost/session-ops/options';

/** An input must fit into the default session quota of the host that runs the task. */
export const MAX_INPUT_BYTES = Number(SESSION_OPTIONS['session-quota-bytes'].initial);

/** @throws TaskError `invalid_args`, `input_too_large` */
export async function requireFile(file: string): Promise<void> {
  const stats = await access(file, constants.R_OK).then(
    () => stat(file),
    ({ code }: NodeJS.ErrnoException) => {
      const problem = code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`;
      throw new TaskError('invalid_args', `${file} ${problem}`);
    },
  );
  if (!stats.isFile()) throw new TaskError('invalid_args', `${file} is not a regular file`);
  if (stats.size <= MAX_INPUT_BYTES) return;
  const limit = `the limit of a job's input on a fleet is ${MAX_INPUT_BYTES / 1024 ** 3} GiB`;
  throw new TaskError('input_too_large', `${file} has ${stats.size} bytes, but ${limit}; split it`, { final: true });
}
