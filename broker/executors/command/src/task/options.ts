/** Reads the flags of `reelhost executor command` into the settings that a `[[task]]` would have. A new key needs no flag. */
import { homedir } from 'node:os';
import { isAbsolute, resolve } from 'node:path';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { TASK_STOP_SIGNALS } from '@reelhost/daemon/tasks/command-task';
import { readStdinPlaceholder, STDIN_RULE } from '@reelhost/daemon/tasks/job-placeholders';
import { SECRET_FILES_VARIABLE, type TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import type { TaskSettings } from '@reelhost/daemon/tasks/task-settings';
import {
  anyText,
  describeOptions,
  type OptionTable,
  oneOf,
  readOptions,
  SESSION_OPTIONS,
  UsageError,
  wholeNumber,
} from '@reelhost/session-ops/options';
import { type Negatives, parseValues, type Values } from '../program/arguments.js';
import { DEFAULT_STDOUT_BYTES, type Invocation, invocationOf } from './invocation.js';

/** The maximum size of the standard output in a job's result. This much fits even if JSON escapes every byte. */
const MAX_STDOUT_BYTES = 524_288;

/** The longest timeout of a job: 100 years. */
const MAX_TIMEOUT_SEC = 3_153_600_000;

/** The maximum number of processes that Linux allows. */
const MAX_PROCESSES = 4_194_304;

const OPTIONS = {
  task: { value: 'NAME', help: 'the name of the task', read: anyText },
  concurrency: { value: 'N', help: 'jobs at a time', initial: '1', read: wholeNumber(1, 64) },
  'timeout-sec': { value: 'N', help: 'upper bound for the timeout of a job', read: wholeNumber(1, MAX_TIMEOUT_SEC) },
  'working-dir': { value: 'DIR', help: "where the program runs (default: the submitter's directory)", read: anyText },
  'max-stdout-bytes': {
    value: 'N',
    help: 'standard output kept in the result',
    initial: String(DEFAULT_STDOUT_BYTES),
    read: wholeNumber(0, MAX_STDOUT_BYTES),
  },
  idempotent: {
    value: 'BOOLEAN',
    help: 'whether a job may run again after a crash',
    initial: 'false',
    read: readBoolean,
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
  replace: {
    value: 'BOOLEAN',
    help: 'whether a delivered output may replace a file (default: yes, with a warning)',
    read: readBoolean,
  },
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

/** @param env the task's environment @throws UsageError */
export function readInvocation(argv: readonly string[], env: NodeJS.ProcessEnv): Invocation | 'help' | 'check' {
  const settings = settingsOfFlags(argv, env);
  if (settings === 'help') return settings;
  const invocation = invocationOf(settings, env, undefined, (key) => `the task's ${key}`);
  if (!argv.slice(0, endOfFlags(argv)).includes('--check')) return invocation;
  const { program, workingDir } = invocation.task;
  const fault = program === '' ? null : programProblem(program, env['PATH'], workingDir);
  if (fault !== null) throw new UsageError(fault);
  return 'check';
}

/** @throws UsageError */
export function settingsOfFlags(argv: readonly string[], env: NodeJS.ProcessEnv): TaskSettings | 'help' {
  const end = endOfFlags(argv);
  const flags = readOptions(
    OPTIONS,
    argv.slice(0, end).filter((flag) => flag !== '--check'),
  );
  if (typeof flags === 'string') return 'help';
  const { task: name = '', concurrency, idempotent, defaults, negatives, outputs, stdin, replace, socket } = flags;
  const places = flags.sandbox?.places ?? { home: homedir(), state: flags['state-dir'], socket };
  return {
    ...{ name, concurrency, idempotent, defaults, negatives, outputs, stdin, replace, socket },
    command: argv.slice(end + 1),
    timeout_sec: flags['timeout-sec'],
    working_dir: flags['working-dir'] === undefined ? undefined : resolve(flags['working-dir']),
    max_stdout_bytes: flags['max-stdout-bytes'],
    inputs: flags.inputs?.split(','),
    env: Object.fromEntries(flags['fill-env']?.split(',').map((key) => [key, env[key] ?? '']) ?? []),
    sandbox: flags.sandbox && { ...flags.sandbox, places, secrets: JSON.parse(env[SECRET_FILES_VARIABLE] ?? '[]') },
    max_memory_gib: flags['max-memory-gib'],
    max_processes: flags['max-processes'],
    cpu_priority: flags.priority,
    // An `up` of 0.16.0 passes this key in a variable.
    stop_signal: TASK_STOP_SIGNALS.find((each) => each === env['REELHOST_UP_STOP_SIGNAL']),
    state_dir: flags['state-dir'],
    log_level: flags['log-level'],
  };
}

function endOfFlags(argv: readonly string[]): number {
  return argv.includes('--') ? argv.indexOf('--') : argv.length;
}

function readBoolean(text: string): boolean {
  return oneOf('true', 'false')(text) === 'true';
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
 * Reads the JSON value of `--sandbox`: the task's settings, and the host's own paths (`places`), which an `up` of
 * 0.16.0 adds.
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

function readStdin(text: string): string {
  if (readStdinPlaceholder(text) === undefined) throw new UsageError(STDIN_RULE);
  return text;
}

function readDefaults(json: string): Values {
  if (json.trimStart().startsWith('{')) return parseValues(json);
  throw new UsageError('must be an object of strings, numbers and booleans');
}
