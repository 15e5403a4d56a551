/**
 * Builds the command line that starts a job's program. If `env` supports `-C`, Node starts `env`, which then enters the
 * working directory and loads the program. Node itself would block during those two steps, so a hung mount would stall
 * all tasks of this process.
 */

import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { NICE, niced } from '@reelhost/daemon/platform/nice';
import type { Priority } from '@reelhost/session-ops/process/kernel-limits';
import type { Launch } from './launch.js';

export interface StartCommand {
  readonly program: string;
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly isNiced: boolean;
}

/** A pseudo error code, which says that the working directory cannot be entered. */
export const NO_DIRECTORY = 'NO_DIRECTORY';
const ENV = '/usr/bin/env';
/** The exit codes with which `env` and `nice` say that they cannot start the program, and the error code for each. */
const FAILURES: Readonly<Record<number, string>> = { 125: NO_DIRECTORY, 126: 'EACCES', 127: 'ENOENT' };
/**
 * Matches the start of an error message of `env` or `nice`. In older GNU coreutils the message starts with the tool's
 * path, and elsewhere with its name.
 */
const WRAPPER_PREFIX = /^(?:\/\S*\/)?(?:env|nice): /;

let canEnvEnter: boolean | undefined;

/**
 * Returns the command, or undefined if the working directory is known to be inaccessible.
 * @throws the reason of `signal`
 */
export async function startCommand(
  launch: Launch,
  priority: Priority | undefined,
  signal: AbortSignal,
): Promise<StartCommand | undefined> {
  const entering = await enteringCommand(launch, signal);
  if (entering === undefined) return undefined;
  // `niced` adds `nice` only if this process has a higher priority than the job, as it may when it also serves another
  // task. `nice` starts `env` and not the program, because the `nice` of uutils (the Rust coreutils) would leave
  // SIGPIPE ignored, and would not name the program in its error if the start failed.
  const [program, argv] =
    priority === undefined ? [entering.program, entering.argv] : niced(entering.program, entering.argv, priority);
  return { program, argv, cwd: entering.cwd, isNiced: argv !== entering.argv };
}

async function enteringCommand(
  { program, argv, cwd }: Launch,
  signal: AbortSignal,
): Promise<Omit<StartCommand, 'isNiced'> | undefined> {
  canEnvEnter ??= NICE !== undefined && (await runScript(`exec ${ENV} -C / ${ENV}`, [], signal)).exitCode === 0;
  if (!canEnvEnter || NICE === undefined) {
    const { exitCode } = await runScript('cd "$1" && { command -v "$2" || :; }', [cwd, program], signal);
    return exitCode === 0 ? { program, argv, cwd } : undefined;
  }
  // If the program's name contains `=` or is `-`, start it through `nice`, because `env` would mistake the name for a
  // variable or an option.
  const shield = /=|^-$/.test(program) ? [NICE, '-n', '0', '--'] : [];
  return { program: ENV, argv: ['-C', cwd, '--', ...shield, program, ...argv], cwd: '/' };
}

/**
 * Returns the error code if the run ended before its program started. `stderr` is the beginning of the run's standard
 * error.
 */
export function startFailure({ program, cwd }: Launch, exitCode: number, stderr: string): string | undefined {
  const code = FAILURES[exitCode];
  // Check that the error message names this job's program or directory, because the program may call `env` itself, as
  // in a `#!` line.
  const name = code === NO_DIRECTORY ? cwd : program;
  const isOurs = WRAPPER_PREFIX.test(stderr);
  // Compare the name only up to its first special character, because the message may escape such characters, depending
  // on the locale.
  const plainStart = /^[\w./ =+-]*/.exec(name)?.[0] ?? '';
  const [line = ''] = stderr.split('\n');
  return isOurs && program !== ENV && hasWholeName(line, plainStart) ? code : undefined;
}

/** Whether the line contains the name, other than as part of a longer one. */
function hasWholeName(line: string, name: string): boolean {
  const isInName = (at: number): boolean => /[\w./-]/.test(line[at] ?? '');
  for (let at = 1; at <= line.length; at++)
    if (line.startsWith(name, at) && !isInName(at - 1) && !isInName(at + name.length)) return true;
  return false;
}
