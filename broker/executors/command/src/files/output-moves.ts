/**
 * Moves finished outputs from the staging folder into the output folder, as `decideReplacement` decides. Call `plan`,
 * which changes nothing, then `prepare`, and then `apply`. The output folder is never listed, so moves take no longer
 * in a folder with many files.
 */
import type { Stats } from 'node:fs';
import { chmod, lstat, readdir } from 'node:fs/promises';
import { lacksAttributes } from '@reelhost/daemon/fs/acl';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { replaceFile } from '@reelhost/daemon/fs/file-replacement';
import { inheritPermissions } from '@reelhost/daemon/fs/inherited-permissions';
import { haveSameBytes } from '@reelhost/daemon/fs/same-bytes';
import { TaskError } from '@reelhost/sdk';
import { decideReplacement, type ExistingFile, type ReplaceRules, replacingMode } from './existing-file.js';
import type { InputSet } from './input-guard.js';
import { separateLinks } from './linked-outputs.js';
import { isMoreOpen, replaceWithPrivateCopy } from './private-copy.js';
import type { ReplacedFiles } from './replaced-files.js';
import { applySubfolderDefaults } from './subfolder-defaults.js';
import { deniesWriting } from './write-access.js';

/** This many files get their permissions at once. */
const FILES_AT_ONCE = 32;

/** Paths to the staging folder (`from`) and to the folder of `out` (`to`). */
export interface Places {
  readonly from: string;
  readonly to: string;
  /** Set if the outputs come from another host, so that no program has chosen their modes. */
  readonly isDownloaded?: boolean;
}

/** The planned move of a file, or of a new folder with all its content. */
export interface Move {
  /** The output's path relative to the staging folder and to the output folder, with a leading slash. */
  readonly name: string;
  readonly action: 'create' | 'keep' | 'replace' | 'replaceAndWarn' | 'backUp';
  readonly existing: Stats | undefined;
  /** The mode that the program has given the output. Unset for a download, and if no file exists. */
  readonly ownMode?: number | undefined;
  /** The path of the existing file's copy, once that is made. */
  readonly backup?: string | undefined;
}

export class OutputMoves {
  /** A sentence for each output that could not get the permissions of the file that it replaces. */
  readonly permissionProblems: string[] = [];

  /** @param folder the real path of `places.to` */
  constructor(
    private readonly places: Places,
    private readonly folder: string,
    private readonly inputs: InputSet,
    private readonly rules: ReplaceRules,
    private readonly replaced: ReplacedFiles,
    private readonly umask: number,
  ) {}

  /** @throws TaskError `output_blocked` */
  async plan(inner = ''): Promise<Move[]> {
    const moves: Move[] = [];
    for (const name of (await readdir(this.places.from + inner)).sort())
      moves.push(...(await this.#planEntry(`${inner}/${name}`)));
    return moves;
  }

  /** Gives the staged outputs their final permissions. It may replace an output with a copy. */
  async prepare(moves: readonly Move[]): Promise<void> {
    const linked = await this.#separateLinks(moves.filter(({ action }) => action !== 'keep'));
    // A user outside the old file's group can get that group only from a setgid folder.
    const needsGroup = ({ action, existing }: Move): boolean =>
      action !== 'keep' && existing?.isFile() === true && !canGiveGroup(existing.gid);
    const names = moves.filter((move) => move.action === 'create' || needsGroup(move)).map(({ name }) => name);
    await applySubfolderDefaults({ ...this.places, umask: this.umask }, names);
    // Copy the permissions before `apply`, because a backup may rename the existing file.
    const replacing = moves.filter((move) => move.existing && move.action !== 'keep' && !linked.has(move));
    for (let at = 0; at < replacing.length; at += FILES_AT_ONCE)
      await this.#inheritTogether(replacing.slice(at, at + FILES_AT_ONCE));
    // The names of one file take turns, because each would see the other's unfinished change.
    for (const move of linked) await this.#inheritTogether([move]);
  }

  /**
   * Carries out the moves. A move is planned again if another process has created its target meanwhile.
   * @returns the moves that were made
   */
  async apply(moves: readonly Move[]): Promise<Move[]> {
    const done: Move[] = [];
    for (const move of await this.#withBackups(moves)) {
      if (await this.#tryMove(move)) done.push(move);
      else {
        const again = await this.#planEntry(move.name);
        await this.prepare(again);
        done.push(...(await this.apply(again)));
      }
    }
    return done;
  }

  /**
   * Leaves the hard links alone whose permissions will not change, because a copy needs room.
   * @returns the other hard links, some of which may still be links
   */
  async #separateLinks(moves: readonly Move[]): Promise<ReadonlySet<Move>> {
    const linked = [];
    for (const move of moves) {
      const [path, existing] = [this.places.from + move.name, move.existing];
      if (!existing?.isFile()) continue;
      const own = await lstat(path);
      if (own.nlink > 1 && !(await this.#hasPermissions(own, move))) linked.push({ move, path, existing });
    }
    await separateLinks(linked);
    return new Set(linked.map(({ move }) => move));
  }

  /** Whether a staged output already has all the permissions that it must get from the file which it replaces. */
  async #hasPermissions(own: Stats, move: Move): Promise<boolean> {
    const [from, to] = [this.places.from + move.name, this.places.to + move.name];
    return isAlike(own, move) && (await lacksAttributes(from)) && (await lacksAttributes(to));
  }

  async #inheritTogether(moves: readonly Move[]): Promise<void> {
    const problems = moves.map((move) => this.#inheritPermissions(move));
    // Throw only when no work on a file is left.
    await Promise.allSettled(problems);
    this.permissionProblems.push(...(await Promise.all(problems)).filter((problem) => problem !== undefined));
  }

  /** @returns a sentence if the output could not get the permissions of the file that it replaces */
  async #inheritPermissions(move: Move): Promise<string | undefined> {
    const { name, existing, ownMode = 0o666 } = move;
    const [from, to] = [this.places.from + name, this.places.to + name];
    if (existing === undefined || (await this.#hasPermissions(await lstat(from), move))) return undefined;
    // Make the output readable for its owner, who must open it.
    if ((ownMode & 0o400) === 0) await chmod(from, 0o600).catch(throwIfDiskError);
    if (await inheritPermissions(from, to, (mode) => replacingMode(ownMode, mode))) return undefined;
    // A disk such as exFAT gives all its files the same permissions.
    const now = await lstat(from);
    if (now.uid === existing.uid && now.gid === existing.gid && now.mode === existing.mode) return undefined;
    if (await isMoreOpen(from, now, existing)) await replaceWithPrivateCopy(from, now.mode);
    const mode = replacingMode(ownMode, existing.mode & 0o777).toString(8);
    return `${this.folder + name} could not get owner ${existing.uid}, group ${existing.gid} and mode ${mode}`;
  }

  /** Makes all backups before the first move, so that no output moves if a backup fails. */
  async #withBackups(moves: readonly Move[]): Promise<Move[]> {
    const files = moves
      .filter(({ action }) => action === 'backUp' || action === 'replaceAndWarn')
      .map(({ name, action }) => ({ name, isProtected: action === 'backUp' }));
    const copies = await this.replaced.keep(files, this.places.to);
    return moves.map((move) => ({ ...move, backup: copies.get(move.name) }));
  }

  async #planEntry(name: string): Promise<Move[]> {
    const [from, to, path] = [this.places.from + name, this.places.to + name, this.folder + name];
    const existing = await entryAt(to);
    if (existing === undefined) return [{ name, action: 'create', existing }];
    const output = await lstat(from);
    const facts = { path, kind: kindOf(existing), mode: existing.mode, isInput: this.inputs.has(path, existing) };
    const made = { kind: output.isDirectory() ? 'folder' : 'file', mode: output.mode } as const;
    const isWriteDenied = existing.isFile() && (await deniesWriting(to));
    const ifSame = decideReplacement({ ...facts, isWriteDenied, hasSameBytes: true }, made, this.rules);
    const otherwise = decideReplacement({ ...facts, isWriteDenied, hasSameBytes: false }, made, this.rules);
    const mustCompare = ifSame.action !== otherwise.action && existing.size === output.size;
    const decision = mustCompare && (await haveSameBytes(from, to)) ? ifSame : otherwise;
    if (decision.action === 'block')
      throw new TaskError('output_blocked', `an output cannot replace ${path}: ${decision.reason}`);
    const ownMode = this.places.isDownloaded ? undefined : output.mode;
    return decision.action === 'merge' ? this.plan(name) : [{ name, action: decision.action, existing, ownMode }];
  }

  /**
   * Carries out one move. If another program creates the target between the check here and the rename, that file is
   * replaced unnoticed.
   * @returns false if the target has been created since the move was planned
   */
  async #tryMove({ name, action, existing }: Move): Promise<boolean> {
    if (action === 'keep') return true;
    const [from, to] = [this.places.from + name, this.places.to + name];
    if (existing === undefined && (await entryAt(to)) !== undefined) return false;
    try {
      await replaceFile(from, to);
      return true;
    } catch (error) {
      if (existing === undefined && (await entryAt(to)) !== undefined) return false;
      throw error;
    }
  }
}

/** Returns the stats of a path without following a link, or undefined if nothing is there. */
export function entryAt(path: string): Promise<Stats | undefined> {
  return lstat(path).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? undefined : Promise.reject(error),
  );
}

function kindOf(stats: Stats): ExistingFile['kind'] {
  if (stats.isSymbolicLink()) return 'link';
  if (stats.isDirectory()) return 'folder';
  return stats.isFile() ? 'file' : 'special';
}

function canGiveGroup(gid: number): boolean {
  return process.geteuid?.() === 0 || process.getgroups?.().includes(gid) === true;
}

/** Whether a staged output already has the owner, group and mode that it must get from the file which it replaces. */
function isAlike({ uid, gid, mode }: Stats, { existing, ownMode = 0o666 }: Move): boolean {
  if (uid !== existing?.uid || gid !== existing.gid) return false;
  return (mode & 0o7777) === replacingMode(ownMode, existing.mode & 0o777);
}
