/** Finds what a `[[task]]` will expect of its jobs once it has finished the running ones and restarted. */
import { argumentAttributes } from '@reelhost/daemon/contracts/command-task';
import { readStdinPlaceholder } from '@reelhost/daemon/contracts/job-placeholders';
import type { UpStatus } from '../client/state-dir/status-file.js';
import { readConfig } from '../config/config.js';
import { hostPaths } from '../config/paths.js';

/**
 * Returns the attributes that the task will register. Returns undefined if a reload has removed the task, or if the
 * file no longer has the text that the host read, because nothing can be checked then.
 */
export async function nextAttributes(task: string, { source }: UpStatus): Promise<Record<string, unknown> | undefined> {
  const config = source && (await readConfig(hostPaths({ config: source.file })).catch(() => undefined));
  const block = config?.task.find(({ name }) => name === task);
  if (block === undefined || config?.source?.digest !== source?.digest) return undefined;
  const { command, outputs, env, defaults = {}, inputs, stdin = '', gateway } = block;
  if (gateway === undefined) {
    const templates = { templates: command.slice(1), outputs, variables: env };
    return argumentAttributes({ ...templates, defaults, inputs: inputs ?? [], stdin: readStdinPlaceholder(stdin) });
  }
  return {
    sentTo: gateway,
    required: inputs === undefined && !Object.hasOwn(defaults, 'file') ? ['file'] : [],
    sentPaths: Object.fromEntries(['file', ...(inputs ?? [])].map((name) => [name, defaults[name] ?? null])),
  };
}
