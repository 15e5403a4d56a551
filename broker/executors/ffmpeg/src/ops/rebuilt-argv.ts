/**
 * Adapts a validated argv to this host's thread limit and to the maximum length of a command line. A filtergraph that
 * is too long is moved into a private file outside the session. The sandbox exposes that file read-only, so the job
 * cannot change it.
 */
import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { ArgvAllowance } from '../core/argv/check.js';
import { scriptOption } from '../core/argv/graph-options.js';
import { type RebuildOptions, rebuildArgv } from '../core/argv/model.js';
import { withThreadShares } from '../core/argv/thread-share.js';
import type { MediaServices } from './services.js';

/**
 * Rebuilds the argv and calls `work` with it. `scripts` are the temporary files that hold long filtergraphs. `work`
 * must expose them in the sandbox, and they are removed when it ends.
 * @throws TaskError disk_full
 */
export async function withRebuiltArgv<T>(
  checked: ArgvAllowance,
  options: RebuildOptions,
  { environment, programs, resources, prepare }: MediaServices,
  work: (argv: string[], scripts: string[]) => Promise<T>,
): Promise<T> {
  const scripts = new Map<string, string>();
  const model = withThreadShares(checked.model, { cpus: availableParallelism(), threads: resources.bounds.tasks });
  const argv = rebuildArgv(model, {
    ...options,
    inFile(option, graph) {
      const path = join(environment['HOME'] ?? tmpdir(), `graph-${randomUUID()}`);
      scripts.set(path, graph);
      return [scriptOption(option, programs.version), path];
    },
  });
  if (scripts.size > 0) await prepare?.();
  try {
    for (const [path, graph] of scripts) await writeFile(path, graph, { mode: 0o400, flag: 'wx' }).catch(unwritable);
    return await work(argv, [...scripts.keys()]);
  } finally {
    for (const path of scripts.keys()) await rm(path, { force: true });
  }
}

function unwritable(error: NodeJS.ErrnoException): never {
  const code = fullDiskCode(error) ?? error.code;
  throw new TaskError('disk_full', `cannot write the filtergraph to the host's temporary folder (${code})`, {
    retryable: true,
  });
}
