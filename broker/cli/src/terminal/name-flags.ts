/** Parses the flags that choose a watch's files by name. Each of them may be repeated. */
import { InvalidArgumentError } from 'commander';
import { patternProblem } from '../core/name-patterns.js';

/** Adds a list such as `pdf,*.TXT` to the values of `--ext`, in lower case and without dots. */
export function addExtensions(list: string, before: readonly string[] = []): string[] {
  return [
    ...before,
    ...list.split(',').map((each) =>
      each
        .trim()
        .toLowerCase()
        .replace(/^\*?\./, ''),
    ),
  ];
}

/** Adds a pattern to the values of `--exclude`. @throws InvalidArgumentError */
export function addPattern(pattern: string, before: readonly string[] = []): string[] {
  const problem = patternProblem(pattern);
  if (problem !== undefined) throw new InvalidArgumentError(`A pattern ${problem}.`);
  return [...before, pattern];
}
