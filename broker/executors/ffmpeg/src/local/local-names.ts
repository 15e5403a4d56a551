/** Gives the user's files safe names for a local job, and remembers what the user typed for each. */

import { existsSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, extname, isAbsolute, join, resolve } from 'node:path';
import { isStdin, isStdout } from '@reelhost/daemon/encodes/local-run';
import { type LocalNames, realPath } from '@reelhost/daemon/encodes/work-names';
import { pathExists } from '@reelhost/daemon/fs/disk-errors';
import { foldedPath, normalPath, pathProblem } from '../core/argv/path-rules.js';

export { type LocalNames, realPath };

/**
 * From this many files on, the sandbox exposes the whole folder of a sequence or list, because a mount for each file is
 * slow.
 */
export const MANY_FILES = 32;

/**
 * Matches names with a protocol, which stay unchanged for the validator to refuse. Any other name with a colon is a
 * file.
 */
const PROTOCOL =
  /^(?:[a-z][a-z0-9+.-]*:\/\/|(?:async|bluray|cache|concatf?|crypto|data|fd|md5|pipe|rtp|srt|tcp|tee|udp|unix|zmq):|subfile,)/i;
const PATTERN = /[%*?[\]{}]/;
/** Matches the characters that FAT, exFAT and NTFS cannot store in a name. The work folder may be on such a disk. */
const NOT_PORTABLE = /["<>|\\:]/;

/**
 * Gives files their safe names, and records them. Each method takes what the user typed and returns the name to use.
 */
export class NewNames implements LocalNames {
  readonly given: Record<string, string> = {};
  readonly typed = new Map<string, string>();
  readonly #folders = new Map<string, string>();
  #count = 0;

  readonly #spellings = new Map<string, Set<string>>();

  /** @param files the names of all inputs and outputs of the command */
  constructor(
    readonly cwd: string,
    files: readonly string[] = [],
  ) {
    for (const name of files) {
      const known = this.#spellings.get(foldedPath(name)) ?? new Set();
      this.#spellings.set(foldedPath(name), known.add(normalPath(name)));
    }
  }

  /**
   * Returns the absolute path of a typed name. As in the kernel, `link/..` leads to the parent of the link's target.
   */
  pathOf(typed: string, base = this.cwd): string {
    const name = typed.replace(/^file:/, '');
    const whole = isAbsolute(name) ? name : `${base}/${name}`;
    const climbs = name.split('/').includes('..') && pathExists(dirname(whole));
    return climbs ? join(realpathSync.native(dirname(whole)), basename(whole)) : resolve(whole);
  }

  /** Names a file or an image sequence to read. */
  input(typed: string): string {
    if (isStdin(typed)) return 'pipe:0';
    if (typed === '' || isUrl(typed) || this.#fitsWorkFolder(typed)) return typed;
    const path = this.pathOf(typed);
    return isFile(path) || !PATTERN.test(basename(path)) ? this.file(path, typed) : this.inFolder(typed);
  }

  /**
   * Returns a name for an input in which its folder is renamed, so that the file keeps its base name where possible,
   * and ffmpeg can find the files beside it.
   */
  inFolder(typed: string): string {
    const path = this.pathOf(typed);
    return this.#below('in', dirname(path), basename(path), typed, !isFile(path));
  }

  /** Names a file to write. Set `keepsName` if ffmpeg derives other names from it, or writes it into a playlist. */
  output(typed: string, keepsName = false): string {
    if (isStdout(typed)) return 'pipe:1';
    if (typed === '/dev/stderr') return 'pipe:2';
    if (typed === '' || typed === '/dev/null' || isUrl(typed) || pathProblem(typed) === undefined) return typed;
    const path = this.pathOf(typed);
    let folder = dirname(path);
    // Go up past folders whose names the muxer fills in, as in the template v%v/index.m3u8.
    while (keepsName && folder.includes('%') && !pathExists(folder)) folder = dirname(folder);
    return this.#below('out', folder, path.slice(folder.length).replace(/^\//, ''), typed, keepsName);
  }

  /**
   * Returns a safe name for a folder. A folder that is both read and written gets one name for each `use`, so that the
   * one for inputs can be mounted read-only.
   */
  folder(typed: string, use: 'in' | 'out' = 'in'): string {
    const path = this.pathOf(typed);
    const name = this.#folders.get(`${use}:${path}`) ?? this.#give(path, typed, '');
    this.#folders.set(`${use}:${path}`, name);
    return name;
  }

  /** Gives one file a new name with the same extension. */
  file(path: string, typed: string): string {
    return this.#give(path, typed, safeExtension(path));
  }

  /**
   * Whether a typed name can stay unchanged. Two names that differ only in case cannot, because the work folder may
   * ignore case where the user's folder does not.
   */
  #fitsWorkFolder(typed: string): boolean {
    if (pathProblem(typed) !== undefined || PATTERN.test(typed) || NOT_PORTABLE.test(typed)) return false;
    return (this.#spellings.get(foldedPath(typed))?.size ?? 0) <= 1;
  }

  #below(use: 'in' | 'out', folder: string, rest: string, typed: string, keepsName: boolean): string {
    const parent = this.folder(folder, use);
    if (typed.endsWith(rest)) this.typed.set(`${parent}/`, typed.slice(0, typed.length - rest.length));
    if (keepsName || pathProblem(`${parent}/${rest}`) === undefined) return `${parent}/${rest}`;
    return this.#give(join(folder, rest), typed, safeExtension(rest), `${parent}/`);
  }

  /**
   * Generates and records a new name for `path`. The name is unusual on purpose, because every occurrence of it in the
   * log is replaced with what the user typed.
   */
  #give(path: string, typed: string, extension: string, parent = ''): string {
    this.#count += 1;
    const name = `${parent}reelhost_${this.#count}_${extension}`;
    if (existsSync(realPath(this, name))) return this.#give(path, typed, extension, parent);
    this.given[name] = path;
    this.typed.set(name, typed);
    return name;
  }
}

/** Whether ffmpeg would open this name with another protocol than `file`. */
export function isUrl(name: string): boolean {
  return PROTOCOL.test(name) && !name.startsWith('file:');
}

/** Returns the extension if it consists of a few word characters, which ffmpeg cannot misread, and otherwise ''. */
function safeExtension(path: string): string {
  const extension = extname(path);
  return /^\.\w{1,10}$/.test(extension) ? extension : '';
}

/** Whether the path is a regular file, or a link to one. */
export function isFile(path: string): boolean {
  return pathExists(path) && statSync(path).isFile();
}
