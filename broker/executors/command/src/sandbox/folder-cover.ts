/**
 * Makes the existing entries of the output folder visible again, if the task may read that folder. The sandbox mounts
 * the staging folder (`standIn`) over the output folder, which hides them. The program gets private copies of the
 * entries, and read-only mounts of those that cannot be copied.
 *
 * Entries that are named like outputs stay hidden, because programs such as ffmpeg and mkdir refuse to overwrite them.
 * The job warns of entries that stayed hidden, because a program may succeed even though it missed one.
 */
import type { Dirent } from 'node:fs';
import { readdir, readlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isBackup } from '@reelhost/daemon/fs/backups';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { TaskError } from '@reelhost/sdk';
import { entryAt } from '../files/output-moves.js';
import { shortList } from '../files/output-rule.js';
import { isDatabase } from '../files/sqlite-files.js';
import type { JobView, StandIn } from './job-view.js';
import { isCovered, PrivateCopies } from './private-copies.js';

/** Limits the entries that are mounted one by one, because each takes a descriptor and a mount. */
const MAX_MOUNTED_ENTRIES = 500;
/**
 * Matches the statistics files of x264 and x265. If such a file was not copied, for example because it is too large,
 * the program gets a link to it instead of a mount. The encoder renames a new file over the old one, which is
 * impossible with a mount, so x264 would succeed but keep the old file. Other files are mounted, because tar and cp -a
 * would store a link without its data.
 */
const ENCODER_STATISTICS = /\.(?:mb|cu)tree$/;
const ADVICE = 'choose another folder for out';

/** Describes a folder that the staging folder hides in the sandbox. All paths are real paths. */
export interface CoverRequest {
  /** The host folder that the task may read, and that is or contains the output folder. */
  readonly grant: string;
  /** What the name of an output begins with. */
  readonly out: string;
  readonly cwd: string | undefined;
  readonly file: string | undefined;
}

export class FolderCover {
  private constructor(
    private readonly standIn: StandIn,
    readonly copies: PrivateCopies,
    private readonly hidden: ReadonlySet<string>,
  ) {}

  /**
   * Copies or mounts the entries that the staging folder hides. Call it after `JobView.addStandIn`.
   * @throws TaskError `invalid_args`
   */
  static async open(view: JobView, standIn: StandIn, request: CoverRequest): Promise<FolderCover> {
    const { folder } = standIn;
    // Show the entries only if the program is likely to read them: if the folder is `grant`, or holds the working
    // directory or `file`. Otherwise leave it empty, so that a script's `*.txt` finds no other job's files.
    const isRead = [request.grant, ...basesOf(request)].some((base) => isWithin(base, folder));
    const listing = isRead ? await readdir(standIn.to, { withFileTypes: true }) : [];
    const entries = listing.filter(({ name }) => isCovered(view.layout, folder, name));
    const isOwn = (name: string): boolean =>
      name.startsWith(request.out) || (isBackup(name) && name.startsWith(`.${request.out}`));
    let neighbours = entries.filter(({ name }) => !isOwn(name));
    // If there are too many entries to mount, leave out the backups first, because each run may add more of them.
    if (neighbours.length > MAX_MOUNTED_ENTRIES) neighbours = neighbours.filter(({ name }) => !isBackup(name));
    const copies = new PrivateCopies(standIn, view.layout);
    const copied = await copies.make(namesOf(neighbours), namesOf(listing));
    const hidden = new Set(namesOf(entries).filter((name) => !copied.has(name)));
    const others = neighbours.filter(({ name }) => hidden.has(name));
    if (others.length <= MAX_MOUNTED_ENTRIES) {
      for (const entry of others) {
        // Try twice, because another job may be replacing the entry at this moment.
        if ((await tryShow(view, folder, entry)) || (await tryShow(view, folder, entry))) hidden.delete(entry.name);
      }
    } else if (folder === request.grant) {
      const problem = `out lies in ${folder}, which the task reads, and which has over ${MAX_MOUNTED_ENTRIES} entries`;
      throw new TaskError('invalid_args', `${problem}; ${ADVICE}`);
    }
    return new FolderCover(standIn, copies, hidden);
  }

  /**
   * Warns of entries that stayed hidden, and rejects an empty output that would replace a hidden database. Call it
   * after a success, when the staging folder holds only the outputs.
   * @param scratch the other names that the program has written there
   * @returns the job's warnings
   * @throws TaskError `output_blocked`
   */
  async check(scratch: readonly string[]): Promise<string[]> {
    const { folder, from } = this.standIn;
    const written = new Set([...(await readdir(from)), ...scratch]);
    for (const name of written) {
      // Look for an empty output that has the name of a hidden file. SQLite creates an empty file if it cannot see a
      // database, and that file must not replace the real one.
      const isEmptied = this.hidden.has(name) && (await entryAt(`${from}/${name}`))?.size === 0;
      if (isEmptied && (await isDatabase(`${folder}/${name}`))) {
        const problem = `an empty output cannot replace the database ${folder}/${name}, which the sandbox hides beside out`;
        throw new TaskError('output_blocked', `${problem}; ${ADVICE}`, { final: true });
      }
    }
    const unseen = [...this.hidden].filter((name) => !written.has(name) && !isBackup(name)).sort();
    if (unseen.length === 0) return [];
    return [`the program could not see ${shortList(unseen).join(', ')} in ${folder}; if it reads that, ${ADVICE}`];
  }
}

function namesOf(entries: readonly Dirent[]): string[] {
  return entries.map(({ name }) => name);
}

/** Lists the folders from which a program may resolve relative paths. */
function basesOf({ cwd, file }: CoverRequest): string[] {
  return [cwd, file && dirname(file)].filter((base) => base !== undefined);
}

async function tryShow(view: JobView, folder: string, entry: Dirent): Promise<boolean> {
  const path = `${folder}/${entry.name}`;
  try {
    if (entry.isSymbolicLink()) view.layout.lead({ links: [{ path, target: await readlink(path) }], detours: [] });
    else if (entry.isFile() && ENCODER_STATISTICS.test(path)) await view.showBehindLink(path);
    else await view.show(path, false);
    return true;
  } catch (error) {
    // An entry that has been removed meanwhile does not count as hidden.
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
