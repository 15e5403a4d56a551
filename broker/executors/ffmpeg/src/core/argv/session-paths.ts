/**
 * Looks up the files that an argv names, and remembers which ones it reads and writes. No path may lead through a
 * symbolic link or end at a FIFO, a device or a file with a second hard link. No file may be both input and output.
 *
 * path-rules.ts checks each name before it is looked up. `overlap` is called last, when all names are known.
 */
import type { LocalMode } from './local-policy.js';
import { globPattern, isTemplate, NamePattern, numberPattern, templatePieces } from './name-patterns.js';
import { extensionOf, foldedPath, nameOf, normalPath, parentOf, pathProblem } from './path-rules.js';
import type { FileFacts, SessionFiles } from './session-files.js';
import { isTagged, playlistKind, playlistProblem, SCRIPT_EXTENSIONS, SNIFF_BYTES } from './sniff.js';
import type { Problem } from './verdict.js';

type Written = { path: string; pattern: NamePattern | undefined; numbered: boolean };

/** Matches the picture extensions, with which ffmpeg treats a name such as `a%d.png` as a numbered sequence. */
export const PICTURE =
  /^(png|jpe?g|jpe|jfif|bmp|dpx|exr|tiff?|tga|webp|ppm|pgm|pbm|pam|pfm|phm|gif|jls|j2k|j2c|jp2|jpx|jxl|qoi|sgi|ras|xwd|xbm|xpm|pcx|psd|dds|hdr|avif|pix|cin|ljpg|sun|im1|im8|im24|rgb|yuv|y|raw|svg|svgz|mng|ico|wbmp|apng|jps|mpo|pns|mpg[124]-img|ptx|pcc|pcd|jpc|im32|yuv10|cri|pgmyuv|sunras|rs|gem|img|ximg|timg|vbn|jxs|fits|xface)$/;

const FONT = /\.(?:[ot]t[fc]|woff2?|pf[ab])$/i;

const SPECIAL: Readonly<Record<'symlink' | 'other', Problem>> = {
  symlink: { rule: 'path.symlink', message: 'symbolic links are not followed; stage the file itself' },
  other: { rule: 'path.special', message: 'it is a FIFO, socket or device; name a regular file' },
};

const PLANES: Problem = {
  rule: 'path.planes',
  message: 'ffmpeg also opens the .u and .v files beside a ".y" picture; use .yuv with -f rawvideo',
};

const isPlanes = (path: string): boolean => extensionOf(path) === 'y';

function missing(path: string): Problem {
  return {
    rule: 'path.missing',
    message: `"${path}" does not exist in the session; stage it or produce it first`,
    missing: path,
  };
}

/** The files of one argv. */
export class SessionPaths {
  readonly #files: SessionFiles;
  readonly #read = new Map<string, string | undefined>();
  /** The files that were checked and found not to be playlists. */
  readonly #media = new Set<string>();
  readonly #written: Written[] = [];
  readonly #made: NamePattern[] = [];
  #temporaries = false;
  readonly #folders = new Set<string>();
  /** The folders that filters read and that have passed their check. */
  readonly #readFolders = new Set<string>();

  /** @param local undefined for a gateway's job */
  constructor(
    files: SessionFiles,
    readonly local?: LocalMode,
  ) {
    this.#files = files;
  }

  /** Session paths that are read, in the order they were named. */
  get inputs(): string[] {
    return [...this.#read.keys()];
  }

  /** Session paths (or patterns) that are written. */
  get outputs(): string[] {
    return this.#written.map((one) => one.path);
  }

  /** Folders of outputs that do not exist yet. */
  get missingFolders(): string[] {
    return [...this.#folders];
  }

  /** Names in a folder of the session. */
  names(folder: string): string[] {
    return this.#files.names(folder);
  }

  /** Checks and records an input, which must be an existing regular file. For `media`, it must not be a playlist. */
  input(path: string, use: 'data' | 'media'): Problem | undefined {
    const problem = pathProblem(path);
    if (problem !== undefined) return problem;
    const normal = normalPath(path);
    // Skip a file that was already checked, because a concat list may name one clip ten thousand times.
    if (use === 'data' ? this.#read.has(normal) : this.#media.has(normal)) return undefined;
    const facts = this.#files.facts(normal);
    const wrong = notAFile(facts, path);
    if (wrong !== undefined) return wrong;
    if (facts.kind === 'file') this.#read.set(normal, facts.id);
    if (isPlanes(normal)) return PLANES;
    const playlist = use === 'media' ? this.#sniff(normal) : undefined;
    if (playlist === undefined && use === 'media') this.#media.add(normal);
    return playlist;
  }

  #sniff(normal: string): Problem | undefined {
    if (SCRIPT_EXTENSIONS.has(extensionOf(normal))) return playlistProblem(normal, 'a script or drawing');
    const first = this.#files.head(normal, 4_096);
    if (first === undefined) return missing(normal);
    const enough = first.whole || (first.bytes.includes('\0') && !isTagged(first.bytes));
    const head = enough ? first : this.#files.head(normal, SNIFF_BYTES);
    const kind = playlistKind((head ?? first).bytes);
    return kind === undefined ? undefined : playlistProblem(normal, kind);
  }

  /** Checks and records an input, and returns its whole content of at most `maxBytes`, one character per byte. */
  content(path: string, maxBytes: number): { ok: true; bytes: string } | { ok: false; problem: Problem } {
    const problem = this.input(path, 'data');
    if (problem !== undefined) return { ok: false, problem };
    const head = this.#files.head(normalPath(path), maxBytes);
    if (head === undefined) return { ok: false, problem: missing(path) };
    if (!head.whole)
      return {
        ok: false,
        problem: { rule: 'content.long', message: `"${path}" may have ${maxBytes} bytes; shorten it` },
      };
    return { ok: true, bytes: head.bytes };
  }

  /** Checks a folder that a filter reads. It must exist, and contain no links or special files. */
  folder(path: string): Problem | undefined {
    const problem = pathProblem(path);
    if (problem !== undefined) return problem;
    const normal = normalPath(path);
    if (this.#readFolders.has(normal)) return undefined;
    const facts = this.#files.facts(normal);
    if (facts.kind === 'absent') return missing(path);
    if (facts.kind === 'symlink' || facts.kind === 'other') return SPECIAL[facts.kind];
    if (facts.kind === 'file') return { rule: 'path.kind', message: 'it is a file; name a folder' };
    // Record the folder's font files as inputs. A filter reads a folder to find fonts, and a local job's sandbox
    // exposes only the recorded inputs.
    if (this.local !== undefined)
      for (const name of this.#files.names(normal))
        if (FONT.test(name)) this.#read.set(normalPath(`${normal}/${name}`), undefined);
    const wrong = this.#plainFolder(normal);
    if (wrong === undefined) this.#readFolders.add(normal);
    return wrong;
  }

  /**
   * Checks and records a picture sequence (`frame%04d.png`) or, with `glob`, a pattern of `*` and `?` in the last part.
   * At least one file must match, and all that match must be regular files. ffmpeg never probes these pictures for
   * another format, so their content is not checked.
   */
  sequence(path: string, glob: boolean): Problem | undefined {
    const problem = pathProblem(path);
    if (problem !== undefined) return problem;
    const normal = normalPath(path);
    const folder = parentOf(normal);
    if (glob ? /[*?[\]{}%]/.test(folder) : /%/.test(folder))
      return { rule: 'pattern.folder', message: 'only the last part of a path may contain a pattern' };
    const name = nameOf(normal);
    if (glob && /[[\]{}]/.test(name))
      return { rule: 'pattern.glob', message: 'a glob pattern may contain "*" and "?" only' };
    const pattern = glob ? globPattern(name) : numberPattern(name);
    if (pattern === undefined)
      return {
        rule: 'pattern.number',
        message: 'the name of a picture sequence needs one %d or %0Nd',
      };
    const hidden = glob && !name.startsWith('.');
    const matches = this.#files
      .names(folder)
      .filter((entry) => !(hidden && entry.startsWith('.')) && pattern.test(entry));
    if (matches.length === 0) return missing(path);
    for (const entry of matches) {
      const wrong = this.input(folder === '' ? entry : `${folder}/${entry}`, 'data');
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  /** Whether ffmpeg would read the name as a picture sequence or a glob instead of one file. */
  looksLikeSequence(path: string): boolean {
    return path.includes('%') && PICTURE.test(extensionOf(path));
  }

  /**
   * Checks and records an output. With `pattern`, the path is a template, and ffmpeg may write any name that matches
   * the pattern. `numbered` allows two outputs to have the same path, as with a two-pass log's prefix, to which ffmpeg
   * adds each stream's number.
   */
  output(path: string, pattern?: NamePattern, numbered = false): Problem | undefined {
    const problem = pathProblem(path);
    if (problem !== undefined) return problem;
    const normal = normalPath(path);
    if (normal === '') return { rule: 'path.kind', message: 'it is the session directory; name a file' };
    if (isPlanes(normal)) return PLANES;
    const folder = parentOf(normal);
    const parent = this.#files.facts(folder);
    if (parent.kind === 'symlink' || parent.kind === 'other') return SPECIAL[parent.kind];
    if (parent.kind === 'file')
      return { rule: 'path.kind', message: `"${folder}" is a file, not a folder; choose another name` };
    if (parent.kind === 'absent') {
      const blocked = this.#blockedFolder(folder);
      if (blocked !== undefined) return blocked;
      // Record the missing folder for the caller to create. If its path has a field such as `%v`, record only the
      // folders above that field, because the muxer creates the rest.
      const given = folder.split('/');
      const template = pattern === undefined ? -1 : given.findIndex(isTemplate);
      const known = (template < 0 ? given : given.slice(0, template)).join('/');
      if (known !== '' && this.#files.facts(known).kind === 'absent') this.#folders.add(known);
    }
    if (pattern === undefined) {
      const wrong = notWritable(this.#files.facts(normal), path) ?? this.#temporaryProblem(normal);
      if (wrong !== undefined) return wrong;
    } else {
      const wrong = this.#plainFolders('', folder === '' ? [] : folder.split('/'));
      if (wrong !== undefined) return wrong;
    }
    this.#written.push({ path: normal, pattern, numbered });
    return undefined;
  }

  /** Checks that NAME.tmp is not a link or special file, because some muxers write it first and then rename it. */
  #temporaryProblem(normal: string): Problem | undefined {
    const problem = linkProblem(this.#files.facts(`${normal}.tmp`));
    return problem && { rule: problem.rule, message: `"${normal}.tmp" is in the way: ${problem.message}` };
  }

  /** Checks that an output's folder has no links or special files, because the muxer writes more files there. */
  beside(path: string): Problem | undefined {
    return this.#plainFolder(parentOf(normalPath(path)));
  }

  /**
   * Records a pattern for files that a muxer writes although the argv does not name them. `overlap` refuses an input
   * whose `foldedPath` matches it.
   */
  made(pattern: NamePattern): void {
    this.#made.push(pattern);
  }

  /** Records that a muxer writes NAME.tmp before NAME, so that `overlap` also refuses an input named NAME.tmp. */
  withTemporaries(): void {
    this.#temporaries = true;
  }

  /** Checks that no parent of a missing folder is a file or a link. */
  #blockedFolder(folder: string): Problem | undefined {
    const parts = folder.split('/');
    for (let count = 1; count < parts.length; count++) {
      const facts = this.#files.facts(parts.slice(0, count).join('/'));
      if (facts.kind === 'symlink' || facts.kind === 'other') return SPECIAL[facts.kind];
      if (facts.kind === 'file')
        return {
          rule: 'path.kind',
          message: `"${parts.slice(0, count).join('/')}" is a file, not a folder; choose another name`,
        };
    }
    return undefined;
  }

  /**
   * Checks the existing folders below `at` that match the path parts in `rest`, which may have fields such as `%v`.
   * None may be a link, and the deepest ones may contain no links or special files.
   */
  #plainFolders(at: string, rest: readonly string[]): Problem | undefined {
    const [part, ...further] = rest;
    if (part === undefined) return this.#plainFolder(at);
    const pattern = isTemplate(part) ? new NamePattern(...templatePieces(foldedPath(part))) : undefined;
    const meant =
      pattern === undefined ? [part] : this.#files.names(at).filter((name) => pattern.test(foldedPath(name)));
    for (const name of meant) {
      const path = at === '' ? name : `${at}/${name}`;
      const facts = this.#files.facts(path);
      if (facts.kind === 'symlink' || facts.kind === 'other')
        return { rule: SPECIAL[facts.kind].rule, message: `"${path}": ${SPECIAL[facts.kind].message}` };
      const wrong = facts.kind === 'directory' ? this.#plainFolders(path, further) : undefined;
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  #plainFolder(folder: string): Problem | undefined {
    if (this.#files.listsOnlyPlainFiles === true) return undefined;
    for (const entry of this.#files.names(folder)) {
      const problem = linkProblem(this.#files.facts(folder === '' ? entry : `${folder}/${entry}`));
      if (problem !== undefined) {
        return {
          rule: problem.rule,
          message: `the folder holds "${entry}": ${problem.message}; ffmpeg makes names from a pattern, so write to a folder that contains plain files only`,
        };
      }
    }
    return undefined;
  }

  /** Whether running the argv might write the file at this path. In doubt, the answer is true. */
  mayWrite(path: string): boolean {
    const folded = foldedPath(path);
    const patterns = [...this.#made, ...this.#written.flatMap(({ pattern }) => pattern ?? [])];
    return [folded, folded.replace(/\.tmp$/, '')].some(
      (name) => this.#written.some((one) => foldedPath(one.path) === name) || patterns.some((one) => one.test(name)),
    );
  }

  /** Finds a file that the argv both reads and writes, or writes twice. */
  overlap(): (Problem & { path: string }) | undefined {
    const readNames = new Set([...this.#read.keys()].map(foldedPath));
    if (this.#temporaries) for (const name of [...readNames]) readNames.add(name.replace(/\.tmp$/, ''));
    const readIds = new Set([...this.#read.values()].filter((id) => id !== undefined));
    const seen = new Set<string>();
    for (const { path, pattern, numbered } of this.#written) {
      const folded = foldedPath(path);
      const facts = pattern === undefined ? this.#files.facts(path) : undefined;
      // For a local job's output that is not a template, compare only inodes and not names, because only the inode
      // shows whether clip.MP4 and clip.mp4 are one file on the user's disk.
      const same =
        (readNames.has(folded) && (this.local === undefined || pattern !== undefined)) ||
        (facts?.kind === 'file' && readIds.has(facts.id)) ||
        (pattern !== undefined && [...readNames].some((name) => pattern.test(name)));
      if (same)
        return {
          path,
          rule: 'output.is-input',
          message: `"${path}" would overwrite a file that ffmpeg reads (upper and lower case count as equal); write to another name`,
        };
      if (numbered) continue;
      if (seen.has(folded))
        return { path, rule: 'output.twice', message: `two outputs are called "${path}"; rename one` };
      seen.add(folded);
    }
    const made = [...this.#read.keys()].find((path) => {
      const name = foldedPath(path);
      const names = this.#temporaries ? [name, name.replace(/\.tmp$/, '')] : [name];
      return names.some((one) => this.#made.some((pattern) => pattern.test(one)));
    });
    if (made !== undefined)
      return {
        path: made,
        rule: 'output.is-input',
        message: `ffmpeg reads "${made}", and an output format writes a file of that name by itself; use another name or folder`,
      };
    return undefined;
  }
}

function notAFile(facts: FileFacts, path: string): Problem | undefined {
  switch (facts.kind) {
    case 'absent':
      return missing(path);
    case 'symlink':
    case 'other':
      return SPECIAL[facts.kind];
    case 'directory':
      return { rule: 'path.kind', message: 'it is a folder; name a file' };
    case 'file':
      return linkProblem(facts);
  }
}

/** Refuses entries that may lead out of the session: links of both kinds and special files. */
function linkProblem(facts: FileFacts): Problem | undefined {
  if (facts.kind === 'symlink' || facts.kind === 'other') return SPECIAL[facts.kind];
  if (facts.kind !== 'file' || facts.links <= 1) return undefined;
  return {
    rule: 'path.hardlink',
    message: 'the file has a second hard link, so it may belong to something outside the session; copy it',
  };
}

function notWritable(facts: FileFacts, path: string): Problem | undefined {
  return facts.kind === 'absent' ? undefined : notAFile(facts, path);
}
