/** Validates the command of `reelhost submit -- COMMAND`, and makes the host start its executor for commands. */

import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { COMMAND_TASKS, type OrderedCommand } from '@reelhost/daemon/commands/command-order';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { jobPlaceholdersOf } from '@reelhost/daemon/tasks/command-task';
import { commandLine } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { outsideJob } from '../client/caller/outside-job.js';
import { requireStateDir } from '../client/connect/connection.js';
import { askUpWithLongTimeout } from '../client/host/requests.js';
import type { JobFlags } from '../client/jobs/job-options.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/state-dir/status-file.js';
import { stepOf } from '../client/steps/step-request.js';
import { COMMAND_PARTS, defined } from '../config/part.js';
import { currentFolder } from '../config/utf8-names.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { refuseDescriptors } from './descriptor-paths.js';
import { type EnvFlags, undecodedVariables } from './job-variables.js';
import { type Order, openOrders } from './order-writer.js';

/** The folders that are searched for a program if PATH is not set. */
export const DEFAULT_PATH = '/usr/bin:/bin';
export const SHELL_TEXT = /[\s|&;<>$*]|^(?:cd|export|source|\.|for|while|if)$/;

/** The flags that only a command takes. */
export interface CommandFlags extends JobFlags {
  readonly outputs?: readonly string[];
  readonly noOutputs?: boolean;
  readonly mergeOutput?: boolean;
  readonly step?: string;
}

/** Builds the order of a command. @throws CommandError usage if the command is certain to fail */
export function commandOrder(argv: readonly string[], env: EnvFlags, flags: CommandFlags): Omit<Order, 'stdin'> {
  return { command: commandOf(argv, env, flags, printNotice), environment: commandEnvironment(env) };
}

/** Returns the environment for a command's job: this shell's variables, and those of `--env`. */
export function commandEnvironment(env: EnvFlags, warn = printNotice): Order['environment'] {
  for (const name of undecodedVariables()) warn(`warning: ${name} is not UTF-8, so the job gets it changed`);
  return { ...env, inherited: outsideJob(defined(process.env)) };
}

/** Validates a command, and builds its stored form. @throws CommandError usage if the command is certain to fail */
export function commandOf(
  argv: readonly string[],
  env: EnvFlags,
  flags: CommandFlags,
  warn: (warning: string) => void,
): OrderedCommand {
  const [program = ''] = argv;
  const cwd = currentFolder();
  if (/^\w+=/.test(program) && !existsSync(program))
    throw new CommandError(ExitCode.usage, 'set variables before "reelhost", or with --env NAME=VALUE');
  const problem = whyNoProgram(program, env);
  // Allow a missing program with `--after` or `--step`, because a dependency may build it, and a replayed step does not
  // run it.
  const mayBeAbsent = (flags.after ?? flags.step) !== undefined && !/[|&;<>]|^[^/]*\s/.test(program);
  if (problem !== null && !mayBeAbsent) throw new CommandError(ExitCode.usage, `${problem}${adviceFor(program)}`);
  if (problem !== null && flags.after !== undefined) warn(`warning: for now, ${problem}`);
  refuseDescriptors([...argv, ...Object.values(env.templates)]);
  for (const warning of placeholderWarnings(argv)) warn(warning);
  const outputs = outputsOf(flags, cwd);
  const inherited = { cwd, umask: process.umask(), oomScore: ownOomScore() };
  return {
    schema: 'reelhost.command/1',
    argv,
    ...inherited,
    outputs,
    mergeOutput: flags.mergeOutput,
    retries: flags.retries,
  };
}

/** Returns a warning for each `{uses.…}` and `{after.…}` in a command, where nothing replaces them. */
export function placeholderWarnings(argv: readonly string[]): string[] {
  return jobPlaceholdersOf(argv).map(
    (name) => `warning: {${name}} stays text in a command; for its value, read a variable: --env 'NAME={${name}}'`,
  );
}

/**
 * Makes the output paths absolute. It keeps `..` in them, because after a symbolic link `..` means the parent of the
 * link's target, so normalizing could change which file is meant.
 */
function outputsOf({ outputs, noOutputs }: CommandFlags, cwd: string): string[] | undefined {
  if (outputs?.includes('')) throw new CommandError(ExitCode.usage, '--outputs needs a path; for none: --no-outputs');
  return noOutputs ? [] : outputs?.map((path) => (isAbsolute(path) ? path : `${cwd}/${path}`));
}

/** @throws CommandError usage if the job of a task is given outputs */
export function refuseOutputs({ outputs, noOutputs }: CommandFlags): void {
  if (outputs === undefined && !noOutputs) return;
  const flag = noOutputs ? '--no-outputs is' : '--outputs takes one file each time, and is';
  throw new CommandError(ExitCode.usage, `${flag} for a command, after "--"; a [[task]] has the key "outputs"`);
}

function ownOomScore(): number | undefined {
  const file = '/proc/self/oom_score_adj';
  return existsSync(file) ? Number(readFileSync(file, 'utf8')) : undefined;
}

/**
 * Asks the host to start its executors for commands, which a host lacks until its first command is submitted.
 * @returns the task under which to submit the command
 * @throws CommandError
 */
export async function serveCommands(client: BrokerClient, flags: CommandFlags): Promise<string> {
  const stateDir = requireStateDir(client);
  openOrders(stateDir);
  const isPlanned = (): boolean =>
    readUpStatus(stateDir)?.parts.some(({ name }) => name === COMMAND_PARTS.plain) === true;
  const up = readUpStatus(stateDir);
  if (up === null || !isUpAlive(up)) {
    printNotice('warning: this broker runs without a host; the command waits for: reelhost up');
  } else if (!isPlanned() && !isUpStopping(up)) {
    await askUpWithLongTimeout(stateDir, up, { type: 'replan' });
    if (!isPlanned()) throw new CommandError(ExitCode.badConfig, 'this host has [commands] enabled = false');
  }
  // Exempt a step from `[commands] concurrency`, because it would otherwise wait for the slot that its own script
  // holds.
  const isUnlimited = Object.keys(flags.uses ?? {}).length > 0 || stepOf(flags)?.parent !== undefined;
  return isUnlimited ? COMMAND_TASKS.withUses : COMMAND_TASKS.plain;
}

export function whyNoProgram(file: string, { named, templates }: EnvFlags): string | null {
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
