/**
 * Decides whether the words after `submit --` name a task or a command. Up to 0.2.0 they were always `TASK [JSON]`, and
 * the job waited for an executor that connected later. Those forms keep that meaning, with two exceptions if the host
 * knows no such task: a program's name without arguments, and what only a path or shell text can be.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { programProblem } from '@reelhost/daemon/internal';
import type { BrokerClient } from '@reelhost/sdk';
import type { JobFlags } from '../client/job-options.js';
import { commandLine } from '../client/queued-command.js';
import { remark } from '../terminal/terminal.js';
import { isJsonObject } from './arguments.js';
import { SHELL_TEXT, whyNoProgram } from './command-job.js';
import { type EnvFlags, namesOf } from './job-variables.js';
import { lookUpTask } from './task-host.js';

/** Flags that came with commands, so no older script has them. */
const NEW_FLAGS = ['stdin', 'follow', 'at', 'runIf'] as const;

type TaskFlags = JobFlags & { readonly jsonl?: string; readonly stdin?: string; readonly follow?: boolean };

export async function meansTask(
  words: readonly string[],
  env: EnvFlags,
  flags: TaskFlags,
  openHost: () => Promise<BrokerClient>,
): Promise<boolean> {
  const [name = '', json] = words;
  const { jsonl, stdin } = flags;
  if (name === '' || words.length > 2 || (json !== undefined && !/^\s*\{|^-$/.test(json))) return false;
  const hasArguments = (json ?? jsonl) !== undefined;
  const isNewForm = namesOf(env).length > 0 || NEW_FLAGS.some((flag) => flags[flag] !== undefined);
  if (whyNoProgram(name, env) !== null) {
    if ((hasArguments || !isNewForm) && !looksLikeCommand(name, hasArguments, flags)) return true;
    return (await lookUpTask(await openHost(), name)).isNamed;
  }
  if (jsonl === undefined && (stdin !== undefined || namesOf(env).length > 0)) return false;
  const hasTaskArguments = json === undefined ? hasArguments : json === '-' || isJsonObject(json);
  if (isNewForm || !hasTaskArguments || name.includes('/')) {
    const { isNamed, required } = await lookUpTask(await openHost(), name);
    if (!isNamed || (!hasArguments && required.length > 0)) return false;
  }
  remark(
    `note: this submits the task ${name}; for the program, write: -- env ${name}${json === undefined ? '' : ' …'}`,
  );
  return true;
}

/** For a name that is no program: a path, a file that lacks its `./`, or text for a shell. */
function looksLikeCommand(name: string, hasArguments: boolean, { after }: JobFlags): boolean {
  if (/^[.~]{0,2}\//.test(name)) return true;
  if (hasArguments) return false;
  // A dependency may make the folder.
  if (name.includes('/')) return after !== undefined || existsSync(dirname(name));
  return SHELL_TEXT.test(name) || name.includes('=') || programProblem(`./${name}`, undefined) === null;
}

/** Completes the warning of an unknown task: after `--` it may be a misspelt program, and otherwise `--` may be missing. */
export function withCommandHint(
  warning: string,
  words: readonly string[],
  isAfterSeparator: boolean,
  env: EnvFlags,
): string {
  const problem = whyNoProgram(words[0] ?? '', env);
  if (isAfterSeparator) return problem === null ? warning : `${problem}, so it is submitted as a task\nBut ${warning}`;
  return problem === null ? `${warning}\nTo run the program: reelhost submit -- ${commandLine(words)}` : warning;
}
