/** The default name of a task's job, which tells the jobs of a batch apart in lists. */
import { basename } from 'node:path';
import { fieldsOf, textOf } from '../core/json-fields.js';
import type { Input } from './order-writer.js';

/** Only a job that runs on a fleet, or comes from a line of `--batch`, has one. */
export function defaultJobName(task: string, { args, lineText }: Input, isSent: boolean): string | undefined {
  const name = isSent ? sentJobName(task, args.value()) : undefined;
  if (lineText === undefined || name?.includes(basename(lineText), task.length)) return name;
  return `${name ?? task} ${lineText}`;
}

/** For example `render scene.blend frame=17`. Of the other values it has only numbers, because text may be a secret. */
function sentJobName(task: string, args: unknown): string {
  const { file, out, ...values } = fieldsOf(args);
  const numbers = Object.entries(values).filter(
    ([, value]) => typeof value === 'number' || (typeof value === 'string' && /^-?[\d.]{1,8}$/.test(value)),
  );
  const path = textOf(file) ?? textOf(out);
  // A list cuts long names at their end, where paths differ.
  const shown = path === null ? [] : [path.startsWith('/') ? path.slice(path.lastIndexOf('/') + 1) : path];
  return [task, ...shown, ...numbers.map(([name, value]) => `${name}=${value}`)].join(' ');
}
