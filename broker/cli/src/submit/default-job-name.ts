/** Builds the default name of a task's job, so that lists can distinguish the jobs of a batch. */
import { basename } from 'node:path';
import { fieldsOf, textOf } from '../core/json-fields.js';
import type { Input } from './order-writer.js';

/** Returns a default name if the job runs on a fleet (`isSent`) or comes from a line of `--batch`, else undefined. */
export function defaultJobName(task: string, { args, lineText }: Input, isSent: boolean): string | undefined {
  const name = isSent ? sentJobName(task, args.value()) : undefined;
  if (lineText === undefined || name?.includes(basename(lineText), task.length)) return name;
  return `${name ?? task} ${lineText}`;
}

/**
 * Names a job for a fleet, as in `render scene.blend frame=17`. Apart from the file, the name includes only numeric
 * arguments, because text may be a secret.
 */
function sentJobName(task: string, args: unknown): string {
  const { file, out, ...values } = fieldsOf(args);
  const numbers = Object.entries(values).filter(
    ([, value]) => typeof value === 'number' || (typeof value === 'string' && /^-?[\d.]{1,8}$/.test(value)),
  );
  const path = textOf(file) ?? textOf(out);
  // Show only the base name of an absolute path. Job lists cut off the end of a long name, and the end is what
  // distinguishes one path from another.
  const shown = path === null ? [] : [path.startsWith('/') ? path.slice(path.lastIndexOf('/') + 1) : path];
  return [task, ...shown, ...numbers.map(([name, value]) => `${name}=${value}`)].join(' ');
}
