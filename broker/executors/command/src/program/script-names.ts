/**
 * Fails a job whose shell would read a part of a file's name as code, because the name's placeholder stands in the script
 * of `sh -c`. Other placeholders are not checked, because a task may mean their values as code.
 */
import { inlineScripts, WATCHED_NAMES } from '@reelhost/daemon/tasks/inline-scripts';
import { TaskError } from '@reelhost/sdk';
import { type FilledPart, filledParts, type Values } from './arguments.js';
import { codeInNames, markName } from './shell-reader.js';

interface ScriptTask {
  readonly program: string;
  readonly templates: readonly string[];
  readonly inputs: readonly string[];
}

/** @param directory the base of `{name:path}` @throws TaskError `invalid_args` */
export function requireNamesAsText(
  { program, templates, inputs }: ScriptTask,
  values: Values,
  directory: string,
): void {
  const watched = [values[WATCHED_NAMES]]
    .flat()
    .filter((name): name is string => typeof name === 'string' && name !== '');
  const marked = ({ text, placeholder }: FilledPart): string => {
    if (placeholder === undefined) return text;
    if (placeholder.isPath || ['file', 'out', ...inputs].includes(placeholder.name)) return markName(text);
    return markWithin(text, watched);
  };
  const words: FilledPart[][] = [[{ text: program }], ...filledParts(templates, values, directory)];
  for (const { shell, at } of inlineScripts(words.map((parts) => parts.map(({ text }) => text).join('')))) {
    const parts = words[at] ?? [];
    const code = codeInNames(parts.map(marked).join(''), shell);
    if (code === undefined) continue;
    const names = parts.flatMap((part) => (marked(part) === part.text ? [] : placeholderText(part)));
    const fix = remedy(shell, [...new Set(names)], words.length - at - 1);
    const message = `${shell} would read ${JSON.stringify(code)} in a file's name as code; ${fix}`;
    throw new TaskError('invalid_args', message, { final: true });
  }
}

/** Marks the names within a value, whose other text comes from the watch's own settings. */
function markWithin(text: string, names: readonly string[]): string {
  const [name, ...others] = names;
  if (name === undefined) return text;
  return text
    .split(name)
    .map((rest) => markWithin(rest, others))
    .join(markName(name));
}

function placeholderText({ placeholder }: FilledPart): string {
  return `{${placeholder?.name}${placeholder?.isPath === true ? ':path' : ''}}`;
}

/** @param given how many arguments follow the script */
function remedy(shell: string, placeholders: readonly string[], given: number): string {
  const isFish = shell === 'fish';
  // Other shells assign the first argument after the script to $0, so suggest `sh` as a filler if there is none yet.
  const added = given === 0 && !isFish ? ['sh', ...placeholders] : placeholders;
  const parameter = (at: number): string => (isFish ? `$argv[${given + 1 + at}]` : `"$${Math.max(given, 1) + at}"`);
  const edits = placeholders.map((placeholder, at) => `${parameter(at)} for ${placeholder}`).join(' and ');
  const values = added.map((word) => `"${word}"`).join(', ');
  const parameters = placeholders.map((_, at) => parameter(at)).join(' or ');
  const advice = `write ${edits} in the task's script, and append ${values} to its command`;
  return `pass each name as an argument: ${advice}; leave no other quotes around ${parameters}`;
}
