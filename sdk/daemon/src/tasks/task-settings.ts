/** Defines the settings of a task that runs its program on this host, and finds their faults. */
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import type { z } from 'zod';
import { isCommandTask } from '../commands/command-order.js';
import type { LogLevel } from '../log/daemon-log.js';
import { runScript } from '../platform/fixed-script.js';
import { programProblem } from '../platform/programs.js';
import { commandTaskProblem, placeholdersOf } from './command-task.js';
import type { Fault, Settings } from './settings.js';
import type { TaskKeys } from './task-keys.js';
import type { TaskSandbox } from './task-sandbox.js';

type TaskTable = Settings<z.infer<typeof TaskKeys>, 'name' | 'command'>;

/** The keys of a `[[task]]`, with an absolute `working_dir`, and what the host adds to them. */
export interface TaskSettings extends Omit<TaskTable, 'sandbox'> {
  readonly concurrency: number;
  readonly sandbox?: TaskSandbox | undefined;
  /** The ranges of negative numbers that may begin an argument, by the name of their placeholder. */
  readonly negatives?: Readonly<Record<string, readonly (readonly [number, number])[]>> | undefined;
  readonly socket?: string | undefined;
  readonly state_dir?: string | undefined;
  readonly log_level: LogLevel;
}

/** Finds each fault that needs no disk. */
export function* taskFaults(task: TaskSettings): Generator<Fault> {
  const { name, command, defaults = {}, sandbox } = task;
  // The task for queued commands has no command of its own, because each of its jobs brings one.
  if (!isCommandTask(name) || command.length > 0) yield* definitionFaults(task);
  else if (sandbox !== undefined) yield ['sandbox', 'needs a command'];
  for (const [key, value] of Object.entries(defaults)) {
    if (typeof value === 'object') yield ['defaults', `must give "${key}" a string, a number or a boolean`];
    if (!placeholdersOf(command).includes(key)) yield ['defaults', `has "${key}", but the command has no {${key}}`];
  }
}

/** Finds those faults that make the whole configuration invalid, also at a start. */
export function* definitionFaults(task: Omit<TaskTable, 'sandbox'> & { readonly sandbox?: unknown }): Generator<Fault> {
  if (task.replace === false && !task.sandbox)
    yield ['replace', 'needs sandbox or gateway, because an unconfined program writes its files itself'];
  const problem = commandTaskProblem(task.name, task.command, task.outputs);
  if (problem !== undefined) yield [problem.key, problem.message];
}

/**
 * Makes the program's path absolute, so that the submitter's directory never decides which program runs. A name without
 * a slash is returned unchanged.
 * @param from the folder in which the task starts
 */
export function programOf(
  { command: [program = ''], working_dir }: TaskSettings,
  env: NodeJS.ProcessEnv,
  from = '.',
): string {
  if (program.startsWith('~/')) return resolve(env['HOME'] || homedir(), program.slice(2));
  return program.includes('/') ? resolve(working_dir ?? from, program) : program;
}

/**
 * Returns why a task's program cannot be started, or null if it can. A shell searches first, so that a hung mount
 * blocks the shell instead of this process.
 * @throws the reason of `signal`
 */
export async function searchProgram(
  program: string,
  path: string | undefined,
  workingDir?: string,
  signal?: AbortSignal,
): Promise<string | null> {
  if (program === '') return null;
  await runScript('cd "$1" && PATH=$2 command -v -- "$3"', [workingDir ?? '/', path ?? '', program], signal);
  return programProblem(program, path, workingDir);
}
