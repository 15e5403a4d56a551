/**
 * Filtergraphs that are too long for the command line. ffmpeg reads the checked text from a private file outside the
 * session, which the sandbox shows read-only. So the job cannot change it.
 */
import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TaskError } from '@reelhost/sdk';
import type { ArgvAllowance } from '../core/argv/check.js';
import { scriptOption } from '../core/argv/graph-options.js';
import type { RebuildOptions } from '../core/argv/model.js';
import type { MediaOwnServices } from './services.js';

/**
 * Rebuilds the argv and calls `work` with it. `scripts` must be readable in the sandbox, and exist until `work` ends.
 * @throws TaskError disk_full
 */
export async function withGraphFiles<T>(
  checked: ArgvAllowance,
  options: RebuildOptions,
  { environment, programs }: MediaOwnServices,
  work: (argv: string[], scripts: string[]) => Promise<T>,
): Promise<T> {
  const scripts = new Map<string, string>();
  const argv = checked.rebuild({
    ...options,
    inFile(option, graph) {
      const path = join(environment['HOME'] ?? tmpdir(), `graph-${randomUUID()}`);
      scripts.set(path, graph);
      return [scriptOption(option, programs.version), path];
    },
  });
  try {
    for (const [path, graph] of scripts) await writeFile(path, graph, { mode: 0o400, flag: 'wx' }).catch(unwritable);
    return await work(argv, [...scripts.keys()]);
  } finally {
    for (const path of scripts.keys()) await rm(path, { force: true });
  }
}

function unwritable({ code }: NodeJS.ErrnoException): never {
  throw new TaskError('disk_full', `the host's temporary folder does not take the filtergraph (${code})`, {
    retryable: true,
  });
}
