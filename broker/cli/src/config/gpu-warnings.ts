/** Finds the tasks that hold a GPU which their sandbox hides. Most such programs use the CPU without a word. */
import { namesGpus } from '@reelhost/protocol/internal';
import { ofFile } from './drop-in-files.js';
import type { TaskConfig } from './work-tables.js';

export function hiddenGpuWarnings(tasks: readonly TaskConfig[]): { readonly message: string; readonly fix: string }[] {
  return tasks
    .filter(({ uses, sandbox }) => namesGpus(uses) && sandbox)
    .map(({ name, definedIn }) => ({
      message: `task ${name}${ofFile(definedIn)} uses a GPU that it cannot see in its sandbox`,
      fix: 'remove the GPU from its uses, or set sandbox = false if you trust its input',
    }));
}
