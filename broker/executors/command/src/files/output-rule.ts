/**
 * Decides what counts as a task's output, on a fleet and in a sandbox: the files and folders whose paths begin with
 * `out`. It also decides whether a job warns or fails when its program has written something else.
 */
import { isUtf8 } from 'node:buffer';
import { MAX_DEPTH } from '@reelhost/daemon/cache/pins';
import { type TreeEntry, walkTree } from '@reelhost/daemon/fs/folder-tree';
import { WARNING_OPENINGS } from '@reelhost/daemon/output/warnings';
import { TaskError } from '@reelhost/sdk';
import { extensionOf } from './out-name.js';

/** The maximum number of files and folders that one job may return. */
export const MAX_OUTPUTS = 10_000;
const MAX_NAMES_SHOWN = 20;

export interface Written extends TreeEntry {
  /**
   * The relative path, decoded as UTF-8. If the path begins with `out` but the entry is a link or a special file, a
   * note such as ` (a link)` is appended.
   */
  readonly name: string;
}

/**
 * Sorts a folder's entries into outputs and others, ordered by name, and follows no link. For a folder that does not
 * match `out`, `others` lists the folder but not its content.
 * @throws TaskError `invalid_output`, `output_too_large`
 */
export async function sortOutputs(
  folder: string,
  out: string | undefined,
): Promise<{ outputs: Written[]; others: Written[] }> {
  const entries: TreeEntry[] = [];
  await walkTree(folder, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, (entry) => void entries.push(entry));
  const outputs: Written[] = [];
  const others: Written[] = [];
  for (const entry of entries.sort((a, b) => (a.path < b.path ? -1 : 1))) {
    const bytes = Buffer.from(entry.path, 'latin1');
    const name = bytes.toString();
    if (out === undefined || !name.startsWith(out)) {
      if (!name.includes('/')) others.push({ ...entry, name });
    } else if (!entry.stats.isFile() && !entry.stats.isDirectory()) {
      others.push({ ...entry, name: `${name} (${entry.stats.isSymbolicLink() ? 'a link' : 'not a regular file'})` });
    } else {
      if (!isUtf8(bytes))
        throw new TaskError('invalid_output', `the name of the output ${JSON.stringify(name)} is not UTF-8`);
      if (outputs.length === MAX_OUTPUTS)
        throw new TaskError(
          'output_too_large',
          `the task has more than ${MAX_OUTPUTS} outputs; let it write an archive`,
        );
      outputs.push({ ...entry, name });
    }
  }
  return { outputs, others };
}

/** The files that a successful program has written. */
export interface RunFiles {
  /** The last path component of `out`. Undefined if the job has no `out`. */
  readonly out: string | undefined;
  readonly hasOutputs: boolean;
  /** A {@link shortList} of what is not delivered: other files, and changes to inputs. */
  readonly leftovers: readonly string[];
  /**
   * A {@link shortList} of undelivered files that are unlikely to be the job's result, such as those elsewhere in the
   * home folder. They only cause a warning.
   */
  readonly strays?: readonly string[];
}

const LOSSES = {
  fleet: (names: string) =>
    `${WARNING_OPENINGS.notSentBack}${names}; only files and folders whose paths begin with out are`,
  sandbox: (names: string) =>
    `${WARNING_OPENINGS.notKept}${names}; only files and folders whose paths begin with out leave the sandbox`,
} as const;

/**
 * Returns a warning about undelivered files, which may just be scratch files. If the job has an `out` and `leftovers`
 * but no outputs, it throws instead, because the leftovers are then probably the job's result.
 * @returns the job's warnings
 * @throws TaskError `output_missing`
 */
export function checkLeftovers(
  { out, hasOutputs, leftovers, strays = [] }: RunFiles,
  place: keyof typeof LOSSES,
): string[] {
  const names = [...leftovers, ...strays].join(', ');
  if (names === '') return [];
  if (out === undefined || hasOutputs || leftovers.length === 0) return [LOSSES[place](names)];
  const problem = `the task wrote nothing whose path begins with out, but left behind: ${names}`;
  const advice = `${fixFor(out, leftovers)}; if the task makes no output, omit out`;
  throw new TaskError('output_missing', `${problem}; ${advice}`, { final: true });
}

function fixFor(out: string, leftovers: readonly string[]): string {
  const extension = extensionOf(out);
  const stem = out.slice(0, out.length - extension.length);
  if (stem !== '' && leftovers.some((name) => name.startsWith(stem)))
    return `put "{out}${extension}" in the task's command, and end out with ${JSON.stringify(stem)}`;
  return `give the program "{out}" as its output, or let a script copy the result there`;
}

/** Returns the first names of a list, followed by a count of the omitted names. */
export function shortList(names: readonly string[], shown = MAX_NAMES_SHOWN): string[] {
  const more = names.length - shown;
  return more > 0 ? [...names.slice(0, shown), `and ${more} more`] : [...names];
}
