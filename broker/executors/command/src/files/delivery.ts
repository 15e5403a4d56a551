/**
 * Delivers a task's outputs to the folder of `out`. The outputs wait in a hidden staging folder until all are complete
 * and flushed. A runner can choose only the part of each path after `out`. No link is made or followed.
 */
import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, mkdirSync, rmdirSync } from 'node:fs';
import { access, chmod, constants, readdir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { ignoresUmask } from '@reelhost/daemon/fs/acl';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { makeFolder } from '@reelhost/daemon/fs/durable-names';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { WARNING_OPENINGS } from '@reelhost/daemon/output/warnings';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { unmountedReason } from '@reelhost/daemon/platform/mount-points';
import type { MediaSession } from '@reelhost/engine';
import { TaskError } from '@reelhost/sdk';
import { recordOutputs } from './earlier-outputs.js';
import { type InputGuard, inputSetOf } from './input-guard.js';
import { OWN_UMASK, umaskOf } from './job-umask.js';
import { aliasOf, extensionOf, outFolderOf, outNameOf } from './out-name.js';
import { entryAt, type Move, OutputMoves, type Places } from './output-moves.js';
import { MAX_OUTPUTS, shortList } from './output-rule.js';
import { type DeliveringJob, ReplacedFiles } from './replaced-files.js';

/** Several outputs are fetched at once, so that the runner sends one file while this host downloads earlier ones. */
const FILES_AT_ONCE = 8;
/**
 * The prefix of this process's staging folders. Only one process serves a task, so the task's staging folders with
 * another prefix were left by a crash.
 */
const PROCESS_ID = randomUUID();
/** For each output folder, the promise of the latest `commit` call, which moves outputs into that folder. */
const turns = new Map<string, Promise<unknown>>();

/** A file or folder that another host has made. */
export interface Output {
  /** The part of the output's path that follows the name of `out`. */
  readonly suffix: string;
  /** The file's path in the session, and its size. Undefined for a folder. */
  readonly file?: { readonly path: string; readonly bytes: number } | undefined;
}

export class Delivery {
  #folder: string;
  readonly #name: string;
  #isDownloaded = false;

  /**
   * @param taskFiles the real paths of files that each job of the task reads. If one is a database, no output may
   *   replace its log files, such as `-wal`
   */
  constructor(
    out: string,
    private readonly input: InputGuard,
    private readonly job: DeliveringJob,
    private readonly replace?: boolean,
    private readonly taskFiles: readonly string[] = [],
  ) {
    this.#folder = outFolderOf(out);
    this.#name = outNameOf(out);
  }

  /**
   * The parent of the staging folders. Its name comes from the task and `out`, so that a later job finds and removes
   * what a crash has left. The job's id would not do, because a step has a new job id after a crash.
   */
  get #hidden(): string {
    const digest = createHash('sha256').update(`${this.job.task}/${this.#name}`).digest('hex');
    return `${this.#folder}/.reelhost-${digest.slice(0, 16)}.partial`;
  }

  get #partial(): string {
    return `${this.#hidden}/${PROCESS_ID}-${this.job.jobId}`;
  }

  /**
   * Creates the output folder, checks that it is writable, and removes abandoned staging folders and old spare copies.
   * Call it before any work is done.
   * @returns the real path of the output folder
   */
  async prepare(): Promise<string> {
    await access(`${this.#folder}/.`).catch(({ code }: NodeJS.ErrnoException) => {
      if (code !== 'ENOTDIR') return;
      const problem = `out needs the folder ${this.#folder}, but a file is in the way`;
      throw new TaskError('file_error', `${problem}; move that file, or choose another out`);
    });
    if ((await entryAt(this.#folder)) === undefined) {
      const unmounted = unmountedReason(resolve(this.#folder));
      if (unmounted !== undefined) throw new TaskError('file_error', unmounted);
      makeFolder(this.#folder);
    }
    this.#folder = await realpath(this.#folder);
    await access(`${this.#folder}/.`, constants.W_OK);
    const left = (await entryAt(this.#hidden))?.isDirectory() ? await readdir(this.#hidden).catch(() => []) : [];
    for (const name of left) if (!name.startsWith(PROCESS_ID)) await removeTree(`${this.#hidden}/${name}`);
    await this.discard();
    await new ReplacedFiles(this.#folder, this.job).sweep();
    return this.#folder;
  }

  /** Creates an empty staging folder, and returns its path. @throws TaskError `output_blocked` */
  async open(): Promise<string> {
    await this.discard();
    if ((await entryAt(this.#hidden))?.isSymbolicLink())
      throw new TaskError('output_blocked', `the outputs cannot wait in ${this.#hidden}: it is a link`);
    // Create the folder synchronously, so that another job's `discard` cannot remove the new, empty parent meanwhile.
    mkdirSync(this.#partial, { recursive: true, mode: 0o700 });
    return this.#partial;
  }

  /**
   * Downloads the outputs into the staging folder, and replaces what an earlier call has fetched.
   * @throws TaskError `invalid_output`, `invalid_args`, and what `publish` throws
   */
  async fetch(session: Pick<MediaSession, 'publish'>, outputs: readonly Output[]): Promise<void> {
    const named = outputs.map(({ suffix, file }) => ({ to: `${this.#partial}/${this.#checked(suffix)}`, file }));
    if (hasTooManyEntries(outputs)) throw invalid(`more than ${MAX_OUTPUTS} files and folders`);
    await this.open();
    this.#isDownloaded = true;
    // A default ACL overrides the job's umask, as it does for a program.
    const { umask = OWN_UMASK } = this.job;
    const needsUmask = umask !== OWN_UMASK && (await ignoresUmask(this.#partial)) !== true;
    const fetchOne = async ({ to, file }: (typeof named)[number]): Promise<void> => {
      if (file === undefined) makeFolder(to);
      else if ((await session.publish(file.path, to)).bytes !== file.bytes)
        throw invalid('a file of another size than it has listed');
      // Apply the job's umask, and ignore errors, because some file systems have no permission modes.
      if (!needsUmask) return;
      const setgid = file ? 0 : (await stat(to)).mode & 0o2000;
      await chmod(to, setgid | ((file ? 0o666 : 0o777) & ~umask)).catch(() => undefined);
    };
    for (let at = 0; at < named.length; at += FILES_AT_ONCE) {
      const results = await Promise.allSettled(named.slice(at, at + FILES_AT_ONCE).map(fetchOne));
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    }
    if ((await readdir(this.#partial, { recursive: true })).length < named.length)
      throw invalid('two names that are the same file on this disk');
    await this.#refuseAliasIn(named.filter(({ file }) => file).map(({ to }) => to));
  }

  /**
   * Moves the staged outputs into the output folder, where they replace files and add to existing folders. If the check
   * before the move finds an output blocked, nothing moves.
   * @param places paths to the staging and output folders, from a caller that holds both open, so that no rename or
   *   link can redirect the move
   * @returns the job's warnings
   * @throws TaskError `output_blocked`
   */
  async commit(
    places: Places = { from: this.#partial, to: this.#folder, isDownloaded: this.#isDownloaded },
  ): Promise<string[]> {
    const old = new ReplacedFiles(this.#folder, this.job);
    const { done, warnings } = await inTurn(this.#folder, () => this.#moveAll(places, old));
    // Flush every folder from the output folder down to each output, because another job may have created one of them
    // without flushing it yet.
    for (const inner of new Set(done.flatMap(({ name }) => foldersAbove(name)))) await flushFolder(places.to + inner);
    if (old.isWatched) return warnings;
    const changed = done.filter(({ action }) => action === 'replaceAndWarn' || action === 'backUp');
    const replaced = [
      ...changed.flatMap(({ name, backup }) =>
        backup ? `${name.slice(1)} (backup: ${relative(this.#folder, backup)})` : [],
      ),
      ...changed.filter(({ backup }) => backup === undefined).map(({ name }) => name.slice(1)),
    ];
    if (replaced.length === 0) return warnings;
    const advice = 'set replace = true or replace = false in the [[task]]';
    return [`${WARNING_OPENINGS.replaced}${shortList(replaced).join(', ')} in ${this.#folder}; ${advice}`, ...warnings];
  }

  /** Removes the staging folder. @param folder another path to the folder of `out`, from a caller that holds it open */
  async discard(folder = this.#folder): Promise<void> {
    const through = (path: string): string => folder + path.slice(this.#folder.length);
    await removeTree(through(this.#partial));
    try {
      rmdirSync(through(this.#hidden));
    } catch {
      // The parent folder was never created, or another job uses it.
    }
  }

  /**
   * Rejects outputs whose content mentions the alias that replaced the name of `out` on the runner. A playlist that
   * lists its segments under that alias would be broken on this host. A single output has no other outputs to refer to,
   * so it is not checked.
   */
  async #refuseAliasIn(files: readonly string[]): Promise<void> {
    const alias = aliasOf(this.#name);
    if (alias === undefined || files.length < 2) return;
    for (const file of files) {
      if (!(await contains(file, alias))) continue;
      const problem = `${JSON.stringify(basename(file))} refers to ${alias}, the runner's name for out, so nothing is written`;
      const extension = extensionOf(this.#name);
      const example = `${basename(this.#name, extension) || this.#name}/index${extension}`;
      const advice = `end out with a name of letters, digits, _, - and ., such as ${JSON.stringify(example)}`;
      throw new TaskError('invalid_args', `${problem}; ${advice}`, { final: true });
    }
  }

  async #moveAll(places: Places, old: ReplacedFiles): Promise<{ done: Move[]; warnings: string[] }> {
    const inputs = await inputSetOf(this.input);
    const out = join(this.#folder, '/', this.#name);
    const inputPaths = new Set([...inputs.paths, ...this.taskFiles]);
    const replace = old.isWatched && this.replace === true ? undefined : this.replace;
    const umask = umaskOf(this.job) ?? OWN_UMASK;
    const moves = new OutputMoves(places, this.#folder, inputs, { out, inputPaths, replace }, old, umask);
    const reserved = this.#name === '' && (await readdir(places.from)).find((name) => /^\.reelhost-/i.test(name));
    if (reserved)
      throw new TaskError(
        'invalid_output',
        `the name ${JSON.stringify(reserved)} is reserved for reelhost; rename that output`,
      );
    const planned = await moves.plan();
    const moving = planned.filter(({ action }) => action !== 'keep');
    const inners = new Set(moving.map(({ name }) => name.slice(0, name.lastIndexOf('/'))));
    for (const inner of inners) await this.#requireReachable(places, inner);
    await moves.prepare(planned);
    if (moving.length > 0 && inputs.overlaps(out))
      await recordOutputs({ task: this.job.task, out }, places.from, places.to);
    const staged = (await readdir(places.from, { recursive: true })).map((name) => `/${name}`);
    const done = await moves.apply(planned);
    const untouched = new Set(done.filter(({ action }) => action === 'keep').map(({ name }) => name));
    await old.noteDelivered(
      staged.filter((name) => !untouched.has(name)),
      places.to,
    );
    const problems = shortList(moves.permissionProblems);
    return { done, warnings: problems.length === 0 ? [] : [problems.join('; ')] };
  }

  /**
   * Checks in advance that outputs can be renamed into the subfolder `inner`. A rename that failed after others had
   * succeeded would leave the outputs of two runs side by side.
   */
  async #requireReachable({ from, to }: Places, inner: string): Promise<void> {
    const problem = await access(to + inner, constants.W_OK).then(
      async () => (await stat(to + inner)).dev !== (await stat(from)).dev && 'on another file system',
      (error: unknown) => throwIfDiskError(error) ?? 'not writable',
    );
    if (problem)
      throw new TaskError('output_blocked', `an output cannot move into ${this.#folder + inner}: it is ${problem}`);
  }

  #checked(suffix: string): string {
    const name = this.#name + suffix;
    if (name.includes('\0') || name.split('/').some((part) => /^\.{0,2}$/.test(part)))
      throw invalid(`the unsafe name ${JSON.stringify(name.slice(0, 300))}`);
    return name;
  }
}

/**
 * Runs `work` after all earlier work for the same output folder. The jobs of a batch may end together, and each must
 * see the files that the earlier jobs have delivered.
 */
async function inTurn<Result>(folder: string, work: () => Promise<Result>): Promise<Result> {
  const turn = (turns.get(folder) ?? Promise.resolve()).then(work, work);
  turns.set(folder, turn);
  try {
    return await turn;
  } finally {
    if (turns.get(folder) === turn) turns.delete(folder);
  }
}

/** Lists the parent folders of a path. For `/a/b`, they are the empty string and `/a`. */
function foldersAbove(name: string): string[] {
  const parts = name.split('/');
  return parts.slice(1).map((_, at) => parts.slice(0, at + 1).join('/'));
}

async function contains(file: string, ascii: string): Promise<boolean> {
  let window = '';
  for await (const chunk of createReadStream(file, 'latin1')) {
    window = window.slice(-ascii.length) + chunk;
    if (window.includes(ascii)) return true;
  }
  return false;
}

/**
 * Whether there are more than MAX_OUTPUTS files and folders. The parent folders in the outputs' paths count too,
 * because they take disk space even if the runner does not list them.
 */
function hasTooManyEntries(outputs: readonly Output[]): boolean {
  const entries = new Set<string>();
  for (const { suffix } of outputs)
    for (let name = `out${suffix}`; name !== '.' && !entries.has(name); name = dirname(name))
      if (entries.add(name).size > MAX_OUTPUTS) return true;
  return false;
}

function invalid(what: string): TaskError {
  return new TaskError('invalid_output', `the runner has sent ${what}; nothing is written`);
}
