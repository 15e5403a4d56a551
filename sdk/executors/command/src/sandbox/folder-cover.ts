/**
 * Deals with a granted folder that the stand-in for outputs covers. Its entries can be mounted one by one, except
 * those that the program may make again. A program can succeed without a hidden file, so that is checked afterwards.
 */
import { createReadStream, type Dirent } from 'node:fs';
import { readdir, readlink } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { isWithin } from '@reelhost/daemon/internal';
import { TaskError } from '@reelhost/sdk';
import { entryAt } from '../files/output-moves.js';
import { shortList } from '../files/output-rule.js';
import { type JobView, openExactly, pathOf, type StandIn } from './job-view.js';
import type { Layout } from './layout.js';
import { routeOf } from './route.js';

/** Each takes a descriptor and a mount. */
const MAX_COVERED_ENTRIES = 500;
const MAX_SEARCHED_BYTES = 1024 ** 2;
/** What surrounds a path in a document or a message. The second allows spaces in it. */
const PATH_ENDS = [/[\s"'`‘’()<>{}[\]=:,;]+/, /[\n"'`‘’()<>{}[\]]+/];
/** In HTML, and in Markdown, where the label may be an image. */
const HYPERLINK = /<a\s[^<>]*>|(?<!!)\[(?:(!\[[^[\]]*\]\([^()]*\))|[^[\]<]*)\]\([^()]*\)/gi;
const ADVICE = 'choose another folder for out';

/** All paths are real. */
export interface CoverRequest {
  /** The shown folder that is the covered one, or holds it. */
  readonly grant: string;
  /** What the name of an output begins with. */
  readonly out: string;
  readonly cwd: string | undefined;
  readonly file: string | undefined;
}

export class FolderCover {
  private constructor(
    private readonly layout: Layout,
    private readonly standIn: StandIn,
    private readonly request: CoverRequest,
    /** Empty for a folder that only collects results, which is not even listed. */
    private readonly hidden: ReadonlySet<string>,
  ) {}

  /** Call it when the stand-in is in the view. @throws TaskError `invalid_args` */
  static async open(view: JobView, standIn: StandIn, request: CoverRequest): Promise<FolderCover> {
    const { folder } = standIn;
    const { layout } = view;
    const isRead = [request.grant, ...basesOf(request)].some((base) => isWithin(base, folder));
    const entries = (isRead ? await readdir(standIn.to, { withFileTypes: true }) : []).filter(({ name }) => {
      const path = `${folder}/${name}`;
      // A mask stays a mask.
      return !name.startsWith('.reelhost-') && !layout.has(path) && layout.mountOf(path)?.path !== path;
    });
    const others = entries.filter(({ name }) => !name.startsWith(request.out));
    const hidden = new Set(entries.map(({ name }) => name));
    if (others.length <= MAX_COVERED_ENTRIES) {
      for (const entry of others) {
        // Another job may replace the entry in this very moment.
        if ((await tryShow(view, folder, entry)) || (await tryShow(view, folder, entry))) hidden.delete(entry.name);
      }
    } else if (folder === request.grant) {
      const problem = `out lies in ${folder}, which the task reads, and which has over ${MAX_COVERED_ENTRIES} entries`;
      throw new TaskError('invalid_args', `${problem}; ${ADVICE}`);
    }
    return new FolderCover(layout, standIn, request, hidden);
  }

  /**
   * Call it after a success, when the stand-in holds only the outputs.
   * @param scratch the other names that the program has written there
   * @returns the job's warnings
   * @throws TaskError `invalid_args`, `output_blocked`
   */
  async check(stderr: string, scratch: readonly string[]): Promise<string[]> {
    const { folder, from, to } = this.standIn;
    const find = (path: string) => entryAt(path).catch(() => undefined);
    const head = await headOf(this.request.file);
    // The metadata of a binary file may name its source. A converter does not open the target of a hyperlink.
    for (const path of this.#pathsIn(isBinary(head) ? stderr : `${stderr}\n${head.replace(HYPERLINK, ' $1 ')}`)) {
      const inner = path.slice(folder.length);
      if (this.layout.has(path) || scratch.some((name) => isWithin(inner, `/${name}`))) continue;
      if ((await find(to + inner))?.isDirectory() !== false || (await find(from + inner)) !== undefined) continue;
      if (await this.#isShownThroughLinks(path)) continue;
      throw missed('invalid_args', `the job's file or its program refers to ${path}`);
    }
    const written = new Set([...(await readdir(from)), ...scratch]);
    for (const name of written) {
      // SQLite leaves an empty file where it has found no database. A log of text may rightly become empty.
      const isEmptied = this.hidden.has(name) && (await find(`${from}/${name}`))?.size === 0;
      if (isEmptied && isBinary(await headOf(`${folder}/${name}`)))
        throw missed('output_blocked', `an empty output cannot replace ${folder}/${name}`);
    }
    const unseen = [...this.hidden].filter((name) => !written.has(name)).sort();
    if (unseen.length === 0) return [];
    return [`the program could not see ${shortList(unseen).join(', ')} in ${folder}; if it reads that, ${ADVICE}`];
  }

  async #isShownThroughLinks(path: string): Promise<boolean> {
    const route = await routeOf(path);
    return (
      route !== undefined && this.layout.has(route.real) && route.links.every((link) => this.layout.has(link.path))
    );
  }

  /** The paths in the covered folder to which a text may refer. */
  #pathsIn(content: string): Set<string> {
    const { folder } = this.standIn;
    const isHidden = (path: string): boolean => path.split('/').some((part) => this.hidden.has(part));
    const startsThere = basesOf(this.request).some((base) => isHidden(base.slice(folder.length)));
    const leadsThere = (word: string): boolean =>
      word.includes(`${basename(folder)}/`) || isHidden(word) || (startsThere && /\.[a-z]/i.test(word));
    const words = PATH_ENDS.flatMap((end) => content.split(end)).filter((word) => /[./]/.test(word));
    const paths = words.filter(leadsThere).flatMap((word) => basesOf(this.request).map((base) => resolve(base, word)));
    return new Set(paths.filter((path) => path.startsWith(`${folder}/`)));
  }
}

/** Where a program's relative paths start. */
function basesOf({ cwd, file }: CoverRequest): string[] {
  return [cwd, file && dirname(file)].filter((base) => base !== undefined);
}

async function tryShow(view: JobView, folder: string, entry: Dirent): Promise<boolean> {
  const path = `${folder}/${entry.name}`;
  try {
    if (entry.isSymbolicLink()) view.layout.lead({ links: [{ path, target: await readlink(path) }], detours: [] });
    else await view.show(path, false);
    return true;
  } catch (error) {
    // An entry that is gone is not hidden.
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}

/** Empty unless the real path is that of a readable file. */
async function headOf(file: string | undefined): Promise<string> {
  const handle = file === undefined ? undefined : await openExactly(file, true).catch(() => undefined);
  if (handle === undefined) return '';
  const head = await text(createReadStream(pathOf(handle), { end: MAX_SEARCHED_BYTES - 1 })).catch(() => '');
  await handle.close();
  return head;
}

function isBinary(head: string): boolean {
  return head.includes('\0');
}

function missed(code: string, what: string): TaskError {
  const problem = `${what}, which the sandbox hides beside out`;
  return new TaskError(code, `${problem}; ${ADVICE}, or add that file to sandbox.read`, { final: true });
}
