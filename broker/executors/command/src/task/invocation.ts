/** Turns a task's settings into what its jobs need. */
import { readStdinPlaceholder } from '@reelhost/daemon/tasks/job-placeholders';
import { firstFault } from '@reelhost/daemon/tasks/settings';
import { programOf, type TaskSettings, taskFaults } from '@reelhost/daemon/tasks/task-settings';
import { UsageError } from '@reelhost/session-ops/options';
import { parseValues } from '../program/arguments.js';
import { limitsOf } from '../program/job-limits.js';
import type { CommandTask } from './command-task.js';

export const DEFAULT_STDOUT_BYTES = 65_536;

export interface Invocation {
  readonly settings: TaskSettings;
  readonly task: CommandTask;
}

/**
 * @param env the task's environment
 * @param from the folder in which the task starts
 * @param named introduces a key in an error
 * @throws UsageError
 */
export function invocationOf(
  settings: TaskSettings,
  env: NodeJS.ProcessEnv,
  from = process.cwd(),
  named?: (key: string) => string,
): Invocation {
  const fault = firstFault(taskFaults(settings), named);
  if (fault !== undefined) throw new UsageError(fault);
  const { command, defaults = {}, timeout_sec, sandbox, env: variables = {} } = settings;
  const task: CommandTask = {
    program: programOf(settings, env, from),
    templates: command.slice(1),
    defaults: parseValues(JSON.stringify(defaults)),
    negatives: settings.negatives,
    workingDir: settings.working_dir,
    startDir: from,
    maxTimeoutMs: timeout_sec && timeout_sec * 1_000,
    maxStdoutBytes: settings.max_stdout_bytes ?? DEFAULT_STDOUT_BYTES,
    idempotent: settings.idempotent === true,
    inputs: settings.inputs ?? [],
    outputs: settings.outputs,
    variables: Object.fromEntries(Object.entries(variables).filter(([, value]) => /\{(?:uses|after)\./.test(value))),
    chosenVariables: variables,
    stdin: readStdinPlaceholder(settings.stdin ?? ''),
    sandbox,
    replace: settings.replace,
    limits: limitsOf(settings.max_memory_gib, settings.max_processes, sandbox !== undefined),
  };
  return { settings, task };
}
