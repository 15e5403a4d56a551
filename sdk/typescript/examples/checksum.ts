/** Defines a task that computes the SHA-256 of a file. */
import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import { resolve } from 'node:path';
import { TaskError, task } from '@reelhost/sdk';

export const checksum = task({
  idempotent: true,
  parse({ path }) {
    if (typeof path !== 'string') throw new TaskError('invalid_args', 'args.path must be a string');
    return path;
  },
  async run(path, { cwd = '.', signal, progress }) {
    const file = await open(resolve(cwd, path)).catch((error: Error) => {
      throw new TaskError('not_readable', error.message);
    });
    const { size } = await file.stat();
    const hash = createHash('sha256');
    let bytes = 0;
    for await (const chunk of file.createReadStream({ signal })) {
      hash.update(chunk);
      bytes += chunk.length;
      progress({ stage: 'reading', percent: (100 * bytes) / size });
    }
    return { sha256: hash.digest('hex'), bytes };
  },
});
