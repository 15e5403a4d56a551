/** Decides how a job's program starts: arguments, directory and environment. */
import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { placeholdersOf } from '@reelhost/daemon/command-task';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { fillArguments, fillPaths, parseValues, type Values } from './arguments.js';

export interface CommandTemplate {
  /** An absolute path, or a name to find on `PATH`. */
  readonly program: string;
  readonly templates: readonly string[];
  readonly defaults: Values;
  /** Default: the submitter's directory. */
  readonly workingDir: string | undefined;
  /** Templates of the files to flush. Undefined: whole file systems. */
  readonly outputs: readonly string[] | undefined;
}

export interface Launch {
  readonly program: string;
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly umask: number | undefined;
  /** The arguments and the values in them. Any may be a path. */
  readonly words: readonly string[];
  /** Absolute paths. Undefined if the task declares none. */
  readonly outputs: readonly string[] | undefined;
}

/** @throws TaskError `invalid_args`, `command_failed` */
export async function launchOf(task: CommandTemplate, env: Launch['env'], job: TaskContext): Promise<Launch> {
  const { program, templates } = task;
  const cwd = task.workingDir ?? job.cwd ?? process.cwd();
  const values = { ...task.defaults, ...parseValues(job.rawArgs) };
  const argv = fillArguments(templates, values, job.cwd ?? cwd);
  const outputs = task.outputs && fillPaths(task.outputs, values, job.cwd ?? cwd, cwd);
  if (!(await stat(cwd).catch(() => undefined))?.isDirectory()) {
    const problem = `its working directory ${cwd} is not accessible`;
    throw new TaskError('command_failed', `${basename(program)} cannot start: ${problem}`);
  }
  return {
    program,
    argv,
    cwd,
    env: { ...env, PWD: cwd, REELHOST_JOB_ID: job.jobId },
    umask: job.umask,
    words: [...argv, ...placeholdersOf(templates).map((name) => String(values[name]))],
    outputs,
  };
}
