/** The default name of a job that runs on a fleet, which tells the jobs of a batch apart in lists. */
import { fieldsOf, textOf } from '../client/json-fields.js';

/** For example `render scene.blend frame=17`. Of the other values it has only numbers, because text may be a secret. */
export function sentJobName(task: string, args: unknown): string {
  const { file, out, ...values } = fieldsOf(args);
  const numbers = Object.entries(values).filter(
    ([, value]) => typeof value === 'number' || (typeof value === 'string' && /^-?[\d.]{1,8}$/.test(value)),
  );
  const path = textOf(file) ?? textOf(out);
  // A list cuts long names at their end, where paths differ.
  const shown = path === null ? [] : [path.startsWith('/') ? path.slice(path.lastIndexOf('/') + 1) : path];
  return [task, ...shown, ...numbers.map(([name, value]) => `${name}=${value}`)].join(' ');
}
