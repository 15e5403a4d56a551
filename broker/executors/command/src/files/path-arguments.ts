/** Reads the values of `file`, `out` and the arguments in `inputs`, for a task on a fleet and for one in a sandbox. */
import { isAbsolute } from 'node:path';
import { pathArrayOf } from '@reelhost/daemon/tasks/path-array';
import { TaskError } from '@reelhost/sdk';

export interface InputPaths {
  /** The paths are absolute, but not normalized, so that `link/..` keeps its meaning. */
  readonly paths: readonly string[];
  /** Whether the value was an array, in which case the task receives an array too. */
  readonly isArray: boolean;
}

/** Returns the value as an absolute path. Only `out` may end with a slash. @throws TaskError `invalid_args` */
export function pathOf(name: string, value: unknown, cwd = process.cwd()): string {
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : '';
  const isOutFolder = name === 'out' && text.endsWith('/') && /[^/]/.test(text);
  if (text.includes('\0') || (!isOutFolder && /(?:^|\/)\.{0,2}$/.test(text))) {
    const example = name === 'file' ? 'file=scans/a.png' : 'out=done/a, or with a slash, such as out=done/';
    throw new TaskError('invalid_args', `args.${name} must be a path that ends with a name, such as ${example}`, {
      final: true,
    });
  }
  // Do not normalize the path, so that `link/..` keeps its meaning.
  return isAbsolute(text) ? text : `${cwd}/${text}`;
}

/** Reads the value of an input argument, which is a path or an array of paths. @throws TaskError `invalid_args` */
export function inputPathsOf(name: string, value: unknown, cwd = process.cwd()): InputPaths {
  const array = pathArrayOf(value);
  const paths = (array ?? [value]).map((each: unknown) => {
    const text = typeof each === 'string' || typeof each === 'number' ? String(each) : '';
    if (text !== '' && !text.includes('\0')) return isAbsolute(text) ? text : `${cwd}/${text}`;
    const examples = `${name}=textures or ${name}='["a.png", "b.png"]'`;
    throw new TaskError('invalid_args', `args.${name} must be a path or a JSON array of paths, such as ${examples}`, {
      final: true,
    });
  });
  return { paths, isArray: array !== undefined };
}
