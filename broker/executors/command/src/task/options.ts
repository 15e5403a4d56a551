/** Reads the command line of the command executor. `reelhost up` builds it from a `[[task]]` block. */
import { homedir } from 'node:os';
import { isAbsolute, resolve } from 'node:path';
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { commandTaskProblem, placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { type AfterPlaceholder, readStdinPlaceholder, STDIN_RULE } from '@reelhost/daemon/tasks/job-placeholders';
import { SECRET_FILES_VARIABLE, type TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import {
  anyText,
  describeOptions,
  type OptionTable,
  type OptionValues,
  oneOf,
  readOptions,
  SESSION_OPTIONS,
  UsageError,
  wholeNumber,
} from '@reelhost/session-ops/options';
import { type Negatives, parseValues, type Values } from '../program/arguments.js';
import { limitsOf } from '../program/job-limits.js';
import type { CommandTask } from './command-task.js';

/** The maximum size of the standard output in a job's result. This much fits even if JSON escapes every byte. */
const MAX_STDOUT_BYTES = 524_288;

/** The longest timeout of a job: 100 years. */
const MAX_TIMEOUT_SEC = 3_153_600_000;

/** The maximum number of processes that Linux allows. */
const MAX_PROCESSES = 4_194_304;

export const REPLACE_OPTION = {
  value: 'BOOLEAN',
  help: 'whether a delivered output may replace a file (default: yes, with a warning)',
  read: (text: string): boolean => oneOf('true', 'false')(text) === 'true',
} as const;

const OPTIONS = {
  task: { value: 'NAME', help: 'the name of the task', read: anyText },
  concurrency: { value: 'N', help: 'jobs at a time', initial: '1', read: wholeNumber(1, 64) },
  'timeout-sec': { value: 'N', help: 'upper bound for the timeout of a job', read: wholeNumber(1, MAX_TIMEOUT_SEC) },
  'working-dir': { value: 'DIR', help: "where the program runs (default: the submitter's directory)", read: anyText },
  'max-stdout-bytes': {
    value: 'N',
    help: 'standard output kept in the result',
    initial: '65536',
    read: wholeNumber(0, MAX_STDOUT_BYTES),
  },
  idempotent: {
    value: 'BOOLEAN',
    help: 'whether a job may run again after a crash',
    initial: 'false',
    read: oneOf('true', 'false'),
  },
  defaults: { value: 'JSON', help: 'values for placeholders that a job omits', initial: '{}', read: readDefaults },
  negatives: {
    value: 'JSON',
    help: 'ranges of numbers that may start an argument with "-", such as {"gain": [[-10, 0]]}',
    read: readNegatives,
  },
  inputs: { value: 'NAMES', help: 'arguments whose files and folders a sandbox shows', read: anyText },
  outputs: {
    value: 'JSON',
    help: 'array of the files to flush before a job succeeds (default: their file systems)',
    read: readOutputs,
  },
  stdin: { value: 'PLACEHOLDER', help: 'standard input from dependencies, such as {after.stdout}', read: readStdin },
  'fill-env': { value: 'NAMES', help: 'variables whose {uses.…} and {after.…} are filled', read: anyText },
  sandbox: {
    value: 'JSON',
    help: 'confine the program: true, or {"read": [absolute paths], "variables": [names]}',
    read: readSandbox,
  },
  replace: REPLACE_OPTION,
  'max-memory-gib': { value: 'N', help: "limit for the memory of a job's processes", read: positiveNumber },
  'max-processes': { value: 'N', help: "limit for a job's processes and threads", read: wholeNumber(1, MAX_PROCESSES) },
  priority: { value: 'P', help: 'CPU priority of the program: low, lowest', read: SESSION_OPTIONS.priority.read },
  socket: SESSION_OPTIONS.socket,
  'state-dir': SESSION_OPTIONS['state-dir'],
  'log-level': SESSION_OPTIONS['log-level'],
} as const satisfies OptionTable;

export const USAGE = `usage: reelhost executor command --task NAME [options] -- PROGRAM [ARGUMENT…]

Serves a program as a task. {name} in an argument is replaced by that field of the job.

${describeOptions(OPTIONS)}`;

export interface Invocation {
  readonly name: string;
  readonly task: CommandTask;
  readonly options: OptionValues<typeof OPTIONS>;
}

/** @param env the task's environment @param from the folder in which the task starts @throws UsageError */
export function readInvocation(
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  from?: string,
): Invocation | 'help' | 'check' {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const flags = argv.slice(0, end);
  const command = argv.slice(end + 1);
  const options = readOptions(
    OPTIONS,
    flags.filter((flag) => flag !== '--check'),
  );
  if (typeof options === 'string') return 'help';
  const { task: name = '', defaults, 'timeout-sec': timeoutSec, 'working-dir': folder } = options;
  // The task for queued commands has no command of its own, because each of its jobs brings one.
  const isOrdered = isCommandTask(name) && command.length === 0;
  const problem = isOrdered ? undefined : commandTaskProblem(name, command, options.outputs);
  if (problem !== undefined) throw new UsageError(`the task's ${problem.key} ${problem.message}`);
  const stray = Object.keys(defaults).find((key) => !placeholdersOf(command).includes(key));
  if (stray !== undefined) throw new UsageError(`defaults has "${stray}", but the command has no {${stray}}`);
  const [program = '', ...templates] = command;
  const workingDir = folder === undefined ? undefined : resolve(folder);
  const ofHost = { home: homedir(), state: options['state-dir'], socket: options.socket };
  const sandbox = options.sandbox && {
    ...options.sandbox,
    places: options.sandbox.places ?? ofHost,
    secrets: JSON.parse(env[SECRET_FILES_VARIABLE] ?? '[]') as string[],
  };
  if (isOrdered && sandbox !== undefined) throw new UsageError('--sandbox needs a command');
  if (options.replace === false && sandbox === undefined) throw new UsageError('--replace false needs --sandbox');
  const task: CommandTask = {
    program: locate(program, env['HOME'] || homedir(), workingDir ?? from),
    templates,
    defaults,
    negatives: options.negatives,
    workingDir,
    startDir: from ?? process.cwd(),
    maxTimeoutMs: timeoutSec === undefined ? undefined : timeoutSec * 1_000,
    maxStdoutBytes: options['max-stdout-bytes'],
    idempotent: options.idempotent === 'true',
    inputs: options.inputs?.split(',') ?? [],
    outputs: options.outputs,
    variables: Object.fromEntries(options['fill-env']?.split(',').map((key) => [key, env[key] ?? '']) ?? []),
    stdin: options.stdin,
    sandbox,
    replace: options.replace,
    limits: limitsOf(options['max-memory-gib'], options['max-processes'], sandbox !== undefined),
  };
  if (!flags.includes('--check')) return { name, task, options };
  const fault = isOrdered ? null : programProblem(task.program, env['PATH'], workingDir);
  if (fault !== null) throw new UsageError(fault);
  return 'check';
}

/**
 * Makes the program's path absolute, so that the submitter's directory never decides which program runs. A name without
 * a slash is returned unchanged.
 */
function locate(program: string, home: string, workingDir = '.'): string {
  if (program.startsWith('~/')) return resolve(home, program.slice(2));
  return program.includes('/') ? resolve(workingDir, program) : program;
}

function readNegatives(json: string): Negatives {
  const table = json.trimStart().startsWith('{') ? JSON.parse(json) : undefined;
  const isRange = (range: unknown): boolean =>
    Array.isArray(range) && range.length === 2 && range.every(Number.isFinite);
  if (table && Object.values(table).every((ranges) => Array.isArray(ranges) && ranges.every(isRange))) return table;
  throw new UsageError('must be an object of ranges, such as {"gain": [[-10, 0]]}');
}

function readOutputs(json: string): string[] {
  const paths: unknown = json.trimStart().startsWith('[') ? JSON.parse(json) : undefined;
  if (Array.isArray(paths) && paths.every((path) => typeof path === 'string')) return paths;
  throw new UsageError('must be an array of paths, such as ["{name}.txt"]');
}

/**
 * Reads the JSON value of `--sandbox`: the task's settings, and the host's own paths (`places`), which `reelhost up`
 * adds.
 */
function readSandbox(json: string): Pick<TaskSandbox, 'read' | 'variables'> & Partial<TaskSandbox> {
  const isObject = json.trimStart().startsWith('{');
  const { read = [], variables = [], places, ...unknown } = isObject ? JSON.parse(json) : {};
  const isList = (list: unknown): boolean => Array.isArray(list) && list.every((each) => typeof each === 'string');
  const isValid = [read, variables].every(isList) && Object.keys(unknown).length === 0;
  if ((isObject || json === 'true') && isValid && read.every((path: string) => isAbsolute(path)))
    return { read, variables, places };
  throw new UsageError('must be true, or an object such as {"read": ["/opt/models"]}');
}

function positiveNumber(text: string): number {
  if (Number(text) > 0 && Number.isFinite(Number(text))) return Number(text);
  throw new UsageError('must be a number above 0, such as 0.5');
}

function readStdin(text: string): AfterPlaceholder {
  const placeholder = readStdinPlaceholder(text);
  if (placeholder === undefined) throw new UsageError(STDIN_RULE);
  return placeholder;
}

function readDefaults(json: string): Values {
  const values = json.trimStart().startsWith('{') ? parseValues(json) : undefined;
  if (values !== undefined && Object.values(values).every((value) => typeof value !== 'object')) return values;
  throw new UsageError('must be an object of strings, numbers and booleans');
}
