/**
 * Fills a command's placeholders. A value is rejected if the program would read it as an option, and is never expanded
 * as a shell would expand it. Only a list of input paths can increase the number of arguments.
 */
import { isAbsolute } from 'node:path';
import { nearest } from '@reelhost/daemon/nearest';
import { type Placeholder, parseArgument, parseVariable, placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { TaskError } from '@reelhost/sdk';

export type Values = Readonly<Record<string, unknown>>;

/** The ranges of negative numbers that the task's owner has allowed, by argument, each as its minimum and maximum. */
export type Negatives = Readonly<Record<string, readonly (readonly [number, number])[]>>;

const NEGATIVE_NUMBER = /^-\d{1,40}(?:\.\d{1,40})?(?:e[+-]?\d{1,3})?$/;

/** The absolute paths of an input whose value is an array. */
export class PathList {
  constructor(readonly paths: readonly string[]) {}
}

/** Parses a JSON object. Numbers become their source text, so that `1.0` and long ids reach the program unchanged. */
export function parseValues(json: string): Values {
  let inString = false;
  const quoted = json.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    else if (!inString) return `"${token}"`;
    return token;
  });
  return JSON.parse(quoted) as Values;
}

/**
 * @param directory the base of `{name:path}`
 * @throws TaskError `invalid_args`
 */
export function fillArguments(
  templates: readonly string[],
  values: Values,
  directory: string,
  negatives: Negatives = {},
): string[] {
  return forEachPath(templates, values, (template, values) => {
    let argument = '';
    let last: Placeholder | undefined;
    const parts = parseArgument(template);
    // Allow a negative number only if the argument has a single placeholder, because a second value could append
    // letters, and so turn `-1` into a group of options.
    const isAlone = parts.filter((part) => typeof part !== 'string').length === 1;
    for (const part of parts) {
      if (typeof part !== 'string') last = part;
      const text = typeof part === 'string' ? part : textOf(part, values, directory);
      const isAllowed = isAlone && part === last && isAllowedNegative(negatives, last.name, text);
      // Reject an argument whose leading `-` comes from a value, or follows an empty value, as in `{prefix}-x`. Do so
      // even after a `--` argument, because a wrapper program may consume the `--`.
      if (last !== undefined && argument === '' && text.startsWith('-') && !isAllowed) {
        const fix = `write a file as "./-name", or join the value to its option in the command: --option={${last.name}}`;
        throw invalid(last, `would start an argument with "-", which the program reads as an option; ${fix}`);
      }
      if (part === last && /^--?$/.test(argument) && !/^\d+(?:\.\d+)?$/.test(text)) {
        throw invalid(last, `must be a number: other text after "${argument}" would name an option`);
      }
      argument += text;
    }
    return argument;
  });
}

/** A piece of a filled argument. */
export interface FilledPart {
  readonly text: string;
  /** The placeholder that `text` has replaced. */
  readonly placeholder?: Placeholder;
}

/** Returns the pieces of each argument of {@link fillArguments}. @throws TaskError `invalid_args` */
export function filledParts(templates: readonly string[], values: Values, directory: string): FilledPart[][] {
  return forEachPath(templates, values, (template, values) =>
    parseArgument(template).map((part) =>
      typeof part === 'string' ? { text: part } : { text: textOf(part, values, directory), placeholder: part },
    ),
  );
}

/** Fills the placeholders of paths, and resolves relative results against `cwd`. @throws TaskError `invalid_args` */
export function fillPaths(templates: readonly string[], values: Values, directory: string, cwd: string): string[] {
  return filledParts(templates, values, directory).map((parts) => {
    const path = parts.map(({ text }) => text).join('');
    return isAbsolute(path) ? path : `${cwd}/${path}`;
  });
}

/** Fills a value of `env`. @throws TaskError `invalid_args` */
export function fillVariable(template: string, values: Values, directory: string): string {
  return parseVariable(template)
    .map((part) => (typeof part === 'string' ? part : textOf(part, values, directory)))
    .join('');
}

function isAllowedNegative(negatives: Negatives, name: string, text: string): boolean {
  if (!Object.hasOwn(negatives, name) || !NEGATIVE_NUMBER.test(text)) return false;
  return negatives[name]?.some(([min, max]) => Number(text) >= min && Number(text) <= max) === true;
}

/** A template with a {@link PathList} is filled once for each path, so `-I{headers}` becomes `-I/a -I/b`. */
function forEachPath<Filled>(
  templates: readonly string[],
  values: Values,
  fill: (template: string, values: Values) => Filled,
): Filled[] {
  return templates.flatMap((template) => {
    const [name, other] = placeholdersOf([template]).filter((each) => values[each] instanceof PathList);
    if (name === undefined) return [fill(template, values)];
    if (other !== undefined)
      throw invalid({ name, isPath: false }, `and args.${other} share an argument, so only one can be an array`);
    return (values[name] as PathList).paths.map((path) => fill(template, { ...values, [name]: path }));
  });
}

function textOf(placeholder: Placeholder, values: Values, directory: string): string {
  const { name, isPath } = placeholder;
  if (!Object.hasOwn(values, name)) {
    const similar = nearest(
      name,
      Object.keys(values)
        .slice(0, 100)
        .filter((key) => key.length < 100),
    );
    throw invalid(
      placeholder,
      `is missing${similar === undefined ? '' : ` (the job has "${similar}")`}; pass {"${name}": …}`,
    );
  }
  const value = values[name];
  if (typeof value === 'object') {
    const kind = value === null ? 'null' : Array.isArray(value) ? 'an array' : 'an object';
    throw invalid(placeholder, `must be a string, number or boolean, not ${kind}`);
  }
  const text = String(value);
  if (text.includes('\0')) throw invalid(placeholder, 'contains NUL, which an argument cannot carry');
  if (!isPath || isAbsolute(text)) return text;
  if (text === '') throw invalid(placeholder, 'must be a path, but is empty');
  // Do not normalize the path, so that a trailing slash and `link/..` keep their meaning.
  return `${directory === '/' ? '' : directory}/${text}`;
}

function invalid({ name }: Placeholder, problem: string): TaskError {
  return new TaskError('invalid_args', `${name.includes('.') ? `{${name}}` : `args.${name}`} ${problem}`, {
    final: true,
  });
}
