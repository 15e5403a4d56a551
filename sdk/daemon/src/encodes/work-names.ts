/** Maps the names in the work folder of a local job to the user's files. */
import { join } from 'node:path';

/** This is plain data, so it can be sent to a thread, or stored. */
export interface LocalNames {
  /** The user's working directory, as an absolute path. */
  readonly cwd: string;
  /** The absolute path of each file or folder that was given a new name. */
  readonly given: Readonly<Record<string, string>>;
}

/** Returns the path on this host that a name in the work folder stands for. */
export function realPath({ cwd, given }: LocalNames, path: string): string {
  const [first = ''] = path.split('/');
  const known = [path, first].find((name) => Object.hasOwn(given, name));
  return known === undefined ? join(cwd, path) : join(given[known] ?? '', path.slice(known.length));
}
