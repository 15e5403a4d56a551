/** The arguments `file` and `out` of a task that runs on a fleet or in a sandbox. */
import { isAbsolute } from 'node:path';
import { TaskError } from '@reelhost/sdk';

/** The value as an absolute path. @throws TaskError `invalid_args` */
export function pathOf(name: string, value: unknown, cwd = process.cwd()): string {
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : '';
  if (text.includes('\0') || /(?:^|\/)\.{0,2}$/.test(text)) {
    const example = name === 'file' ? 'file=scans/a.png' : 'out=done/a';
    throw new TaskError('invalid_args', `args.${name} must be a path that ends with a name, such as ${example}`, {
      final: true,
    });
  }
  // Not normalized: `link/..` keeps its meaning.
  return isAbsolute(text) ? text : `${cwd}/${text}`;
}
