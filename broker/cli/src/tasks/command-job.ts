/** `reelhost submit -- COMMAND`: checks the command, and makes the host serve it. */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { jobPlaceholdersOf } from '@reelhost/daemon/command-task';
import { COMMAND_TASKS, programProblem } from '@reelhost/daemon/internal';
import type { BrokerClient } from '@reelhost/sdk';
import type { JobFlags } from '../client/job-options.js';
import { commandLine } from '../client/queued-command.js';
import { askUp } from '../client/requests.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/status-file.js';
import { COMMAND_PARTS, defined } from '../config/part.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { stateDirOf } from '../run/submit.js';
import { remark } from '../terminal/terminal.js';
import { type EnvFlags, namesOf, undecodedVariables } from './job-variables.js';
import { type Order, openOrders } from './order-writer.js';
import { isOldBroker, lookUpTask } from './task-host.js';

/** Where a program is looked for without PATH. */
const DEFAULT_PATH = '/usr/bin:/bin';
/** They describe the job that submits, if a job does. */
const OF_A_JOB = /^REELHOST_(?:CHILD$|JOB_ID$|USES_)/;
const SHELL_TEXT = /[\s|&;<>$*]|^(?:cd|export|source|\.|for|while|if)$/;
/** Flags that came with commands, so no older script has them. */
const NEW_FLAGS = ['stdin', 'follow', 'at', 'runIf'] as const;

type TaskFlags = JobFlags & { readonly jsonl?: string; readonly stdin?: string; readonly follow?: boolean };

/**
 * Whether the words after `--` mean what they did before commands could be queued: `TASK [JSON]`. If the name is also a
 * program's, the task wins only where an earlier release would have accepted the job. If it is neither, its executor may
 * still connect.
 */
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
  if (whyNoProgram(name, env) !== null) {
    const isNewForm = namesOf(env).length > 0 || NEW_FLAGS.some((flag) => flags[flag] !== undefined);
    if ((hasArguments || !isNewForm) && !looksLikeCommand(name, hasArguments, flags)) return true;
    return (await lookUpTask(await openHost(), name)).isNamed;
  }
  if (jsonl === undefined && (stdin !== undefined || namesOf(env).length > 0)) return false;
  const { isNamed, required } = await lookUpTask(await openHost(), name);
  if (!isNamed || (!hasArguments && required.length > 0)) return false;
  remark(`note: this submits the task ${name}; for the program, write: -- env ${name}`);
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

/** Begins the warning of an unknown task after `--`, which may be a misspelt program. */
export function hintAtTypo(name: string, env: EnvFlags): string {
  const problem = whyNoProgram(name, env);
  return problem === null ? '' : `${problem}, so it is submitted as a task\nBut `;
}

/** For a user who has left out `--`. Empty unless the first word is a program. */
export function hintAtCommand(words: readonly string[]): string {
  const isProgram = whyNoProgram(words[0] ?? '', { named: {}, templates: {} }) === null;
  return isProgram ? `\nTo run the program: reelhost submit -- ${commandLine(words)}` : '';
}

/** @throws CommandError usage if the command could only fail */
export function commandOrder(argv: readonly string[], env: EnvFlags, flags: JobFlags): Omit<Order, 'stdin'> {
  const [program = ''] = argv;
  const cwd = process.cwd();
  if (/^\w+=/.test(program) && !existsSync(program))
    throw new CommandError(ExitCode.usage, 'set variables before "reelhost", or with --env NAME=VALUE');
  if (!existsSync(cwd)) throw new CommandError(ExitCode.usage, 'the name of the current folder is not UTF-8');
  const problem = whyNoProgram(program, env);
  // A dependency may build it.
  if (problem !== null && flags.after !== undefined) remark(`warning: for now, ${problem}`);
  else if (problem !== null) throw new CommandError(ExitCode.usage, `${problem}${adviceFor(program)}`);
  for (const name of undecodedVariables()) remark(`warning: ${name} is not UTF-8, so the job gets it changed`);
  for (const name of jobPlaceholdersOf(argv))
    remark(`warning: {${name}} stays text in a command; for its value, read a variable: --env 'NAME={${name}}'`);
  const inherited = Object.entries(defined(process.env)).filter(([name]) => !OF_A_JOB.test(name));
  return {
    command: { schema: 'reelhost.command/1', argv, cwd, umask: process.umask() },
    environment: { ...env, inherited: Object.fromEntries(inherited) },
  };
}

/** A host serves commands from the first one on. @returns the job's task @throws CommandError */
export async function serveCommands(client: BrokerClient, { uses = {} }: JobFlags): Promise<string> {
  const stateDir = stateDirOf(client);
  if (isOldBroker(client))
    throw new CommandError(ExitCode.unhealthy, 'this host runs an earlier release; stop it and start it again');
  openOrders(stateDir);
  const isPlanned = (): boolean =>
    readUpStatus(stateDir)?.parts.some(({ name }) => name === COMMAND_PARTS.plain) === true;
  const up = readUpStatus(stateDir);
  if (up === null || !isUpAlive(up)) {
    remark('warning: this broker runs without a host; the command waits for: reelhost up');
  } else if (!isPlanned() && !isUpStopping(up)) {
    await askUp(stateDir, up, { type: 'replan' });
    if (!isPlanned()) throw new CommandError(ExitCode.badConfig, 'this host has [commands] enabled = false');
  }
  return Object.keys(uses).length > 0 ? COMMAND_TASKS.withUses : COMMAND_TASKS.plain;
}

function whyNoProgram(file: string, { named, templates }: EnvFlags): string | null {
  const env = { PATH: DEFAULT_PATH, ...defined(process.env), ...named, ...templates };
  return file === '' ? 'the name of the program is empty' : programProblem(file, env.PATH);
}

function adviceFor(program: string): string {
  if (SHELL_TEXT.test(program))
    return `; there is no shell, so write: reelhost submit -- sh -c ${program.includes(' ') ? commandLine([program]) : "'…'"}`;
  return program.includes('/')
    ? '; if an earlier job makes it, add --after ID'
    : `; for a task, leave out "--"${existsSync(program) ? `; for the file here, write ./${program}` : ''}`;
}
