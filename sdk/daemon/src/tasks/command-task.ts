/** Parses and validates a `[[task]]`, for the configuration and the command executor. */
import { inlineScripts } from './inline-scripts.js';
import { type AfterPlaceholder, demandsOf, type JobDemands, readJobPlaceholder } from './job-placeholders.js';

/**
 * A placeholder in a task's command: `{name}`, or `{name:path}` if the value is to be made an absolute path. A name
 * without a dot refers to a field of the job's arguments. For names with a dot, see job-placeholders.ts.
 */
export interface Placeholder {
  readonly name: string;
  readonly isPath: boolean;
}

/** The values of a task's `stop_signal`. */
export const TASK_STOP_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const;

/** The prefixes of built-in tasks and of the bridge's tasks. The name of a `[[task]]` must not start with one. */
const RESERVED = /^(?:reelbolt|reelhost|bencher)\./;
const MAX_NAME_BYTES = 255;
/**
 * Default input paths are declared to the broker only up to this total size, because the broker refuses a task with
 * 16 KiB of attributes.
 */
const MAX_DECLARED_BYTES = 4_096;
const BRACES =
  /(\{\{[\p{L}_][\p{L}\p{N}_.-]{0,255}(?::path)?\}\}|(?<!\$)\{[\p{L}_][\p{L}\p{N}_.-]{0,255}(?::path)?\})/u;
const FIELD = /^[^.]{1,64}$/u;

/**
 * Splits one argument into text and placeholders. `{{name}}` is the text `{name}`. Other braces are text, so that JSON,
 * awk programs and `${VARIABLE}` need no escaping.
 */
export function parseArgument(template: string): (string | Placeholder)[] {
  return parse(template, (name) => FIELD.test(name) || isOfJob(name));
}

/** Like {@link parseArgument}, for a value of `env`, where only `{uses.…}` and `{after.…}` are placeholders. */
export function parseVariable(template: string): (string | Placeholder)[] {
  return parse(template, isOfJob);
}

function isOfJob(name: string): boolean {
  return readJobPlaceholder(name) !== undefined;
}

function parse(template: string, isName: (name: string) => boolean): (string | Placeholder)[] {
  const parts = template.split(BRACES).map((piece, at) => {
    if (at % 2 === 0) return piece;
    const [name = '', modifier] = piece.replace(/[{}]/g, '').split(':');
    if (!isName(name)) return piece;
    return piece.startsWith('{{') ? piece.slice(1, -1) : { name, isPath: modifier !== undefined };
  });
  return parts.filter((part) => part !== '');
}

/** Returns the names of the job's arguments that a command's placeholders refer to, without duplicates. */
export function placeholdersOf(command: readonly string[]): string[] {
  return namesOf(command.flatMap(parseArgument)).filter((name) => !isOfJob(name));
}

/** The names of `{uses.…}` and `{after.…}` in arguments, paths or variables, each once. */
export function jobPlaceholdersOf(templates: readonly string[]): string[] {
  return namesOf(templates.flatMap(parseVariable));
}

/** The parts of a task's definition that say what its jobs must bring. */
export interface TaskTemplates {
  readonly program: string;
  /** The command without its program. */
  readonly templates: readonly string[];
  readonly outputs?: readonly string[] | undefined;
  readonly variables: Readonly<Record<string, string>>;
  readonly defaults: object;
  readonly inputs: readonly string[];
  readonly stdin?: AfterPlaceholder | undefined;
}

/** The attributes of a task against which `submit` checks a job. */
export function argumentAttributes(task: TaskTemplates): {
  placeholders: string[];
  required: string[];
  inputs?: string[];
  inScripts?: string[];
  demands?: JobDemands;
  hasStdin?: true;
} {
  const placeholders = placeholdersOf(task.templates);
  const command = [task.program, ...task.templates];
  const inScripts = placeholdersOf(inlineScripts(command).map(({ at }) => command[at] ?? ''));
  const ofJob = jobPlaceholdersOf([...task.templates, ...(task.outputs ?? []), ...Object.values(task.variables)]);
  return {
    placeholders,
    required: placeholders.filter((name) => !Object.hasOwn(task.defaults, name)),
    // Accept the input arguments even if the command has no placeholder for them, because a program can find these
    // files by itself.
    ...(task.inputs.length > 0 && { inputs: ['file', ...task.inputs] }),
    ...(inScripts.length > 0 && { inScripts }),
    ...((ofJob.length > 0 || task.stdin !== undefined) && { demands: demandsOf(ofJob, task.stdin) }),
    ...(task.stdin !== undefined && { hasStdin: true }),
  };
}

/**
 * Like {@link argumentAttributes}, for a task with `gateway`. `sentPaths` has the path arguments with their defaults,
 * so that `submit` can warn if its own output is redirected to a file among a job's inputs.
 */
export function sentAttributes<Value>(
  gateway: string,
  inputs: readonly string[] | undefined,
  defaults: Readonly<Record<string, Value>>,
): { sentTo: string; required: string[]; sentPaths: Record<string, Value | null> } {
  const paths = ['file', ...(inputs ?? [])].map((name) => [name, defaults[name] ?? null] as const);
  const fits = Buffer.byteLength(JSON.stringify(paths)) <= MAX_DECLARED_BYTES;
  return {
    sentTo: gateway,
    required: inputs === undefined && !Object.hasOwn(defaults, 'file') ? ['file'] : [],
    sentPaths: Object.fromEntries(paths.map(([name, value]) => [name, fits ? value : null])),
  };
}

function namesOf(parts: readonly (string | Placeholder)[]): string[] {
  return [...new Set(parts.flatMap((part) => (typeof part === 'string' ? [] : part.name)))];
}

/**
 * Returns why a `[[task]]` is invalid, or undefined if it is valid. `message` is worded to follow the name of the
 * invalid `key`, as in "name must have …".
 */
export function commandTaskProblem(
  name: string,
  command: readonly string[],
  outputs: readonly string[] = [],
): { readonly key: 'name' | 'command' | 'outputs'; readonly message: string } | undefined {
  if (name === '' || Buffer.byteLength(name) > MAX_NAME_BYTES || /\p{Cc}/u.test(name)) {
    return { key: 'name', message: `must have 1 to ${MAX_NAME_BYTES} bytes and no control characters` };
  }
  const reserved = RESERVED.exec(name)?.[0];
  if (reserved !== undefined) {
    return {
      key: 'name',
      message: `must not start with "${reserved}", which is reserved for built-in and remote work`,
    };
  }
  const [program = ''] = command;
  if (program === '' || namesOf(parseArgument(program)).length > 0) {
    return { key: 'command', message: 'must be a fixed program, then one string per argument: ["whisper", "{file}"]' };
  }
  if (command.some((argument) => argument.includes('\0'))) return { key: 'command', message: 'must not contain NUL' };
  if (outputs.some((path) => path === '' || path.includes('\0'))) return { key: 'outputs', message: 'must be paths' };
  const stray = placeholdersOf(outputs).find((placeholder) => !placeholdersOf(command).includes(placeholder));
  if (stray !== undefined) return { key: 'outputs', message: `has {${stray}}, but the command does not` };
  return undefined;
}
