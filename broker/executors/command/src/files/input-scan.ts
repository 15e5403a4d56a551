/**
 * Finds the files and folders that a job's inputs name, and checks the limits. It reads no content. It follows a link
 * that the user names. It fails if a link inside a folder leads out of the inputs, so no file is sent unexpectedly.
 */
import { isUtf8 } from 'node:buffer';
import type { BigIntStats } from 'node:fs';
import { lstat, readdir, realpath } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { isSetAside } from '@reelhost/daemon/fs/file-replacement';
import type { InputLimits } from '@reelhost/daemon/tasks/offered-args';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { TaskError } from '@reelhost/sdk';
import { type EarlierOutputs, OUTPUT_RECORD } from './earlier-outputs.js';
import type { InputGuard } from './input-guard.js';
import { excessOf, parentOf, pathProblem } from './input-limits.js';
import { commonFolder, placeOf, type WrittenPath, withoutDots } from './input-place.js';
import type { InputPaths } from './path-arguments.js';

const AT_ONCE = 64;
/** Matches the staging folders of other jobs; see delivery.ts. */
const WAITING_OUTPUTS = /^\.reelhost-[0-9a-f]{16}\.partial$/;
/** Matches a kept folder, and a copy that had to stay beside its file (replaced-files.ts). */
const KEPT_FILES = /^\.reelhost-(?:kept-\d+|.*\.~\d+~)$/s;

/** A path that the user has named. */
export interface NamedPath {
  readonly argument: string;
  /** The absolute path, as the user has written it. */
  readonly path: string;
  /** The path that determines where the input lies relative to the job's other inputs; see `placeOf`. */
  readonly place: string;
  readonly real: string;
}

export interface FoundFile {
  /** The path relative to the inputs' common folder. */
  readonly path: string;
  readonly real: string;
  readonly stats: BigIntStats;
  /** The outermost named path that contains the file. */
  readonly under: NamedPath;
}

export interface FoundInputs {
  /** The paths of each argument, relative to the inputs' common folder. */
  readonly args: Record<string, string | string[]>;
  /** The folders, each listed after its parent. */
  readonly folders: string[];
  readonly files: readonly FoundFile[];
  readonly named: readonly NamedPath[];
  /** The `NamedPath.place` of each input path that the user has named, except those that lie inside another one. */
  readonly places: readonly string[];
  /** The real paths of the output records (earlier-outputs.ts) that the scan found. */
  readonly records: readonly string[];
}

export interface ScanOptions {
  readonly cwd: string;
  readonly limits: InputLimits;
  readonly signal: AbortSignal;
  /** Excludes earlier outputs from input folders, so that a job that runs again gets the inputs of its first run. */
  readonly earlierOutputs: EarlierOutputs | undefined;
}

/** @throws TaskError `invalid_args`, `input_too_large`, `input_changed` */
export async function scanInputs(
  given: Readonly<Record<string, InputPaths>>,
  options: ScanOptions,
): Promise<FoundInputs> {
  const all = Object.entries(given).flatMap(([argument, { paths }]) => paths.map((path) => ({ argument, path })));
  requireWithin(all.length, 0, options.limits);
  const cwd = await realpath(options.cwd).catch(() => '/');
  const existing = await inBatches(all, ({ argument, path }) => existingPath(argument, path));
  const resolved = new Set(existing.flatMap(({ left }) => left));
  const named = await inBatches(existing, async ({ argument, path, real, written }): Promise<NamedPath> => {
    const place = await placeOf(written, cwd, resolved).catch((error: unknown) =>
      Promise.reject(readError(path, error)),
    );
    return { argument, path, place, real };
  });
  const common = commonFolder(named.map(({ place }) => place));
  const scan = new Scan(common, new Set(named.map(({ real }) => real)), options);
  // Add outer paths first. If the job names both a folder and a file in it, the file then counts as part of the folder,
  // and goes into the same pack as for a job that names only the folder.
  for (const each of [...named].sort((a, b) => a.place.length - b.place.length)) await scan.addNamed(each);
  const args = Object.entries(given).map(([name, { isArray }]) => {
    const paths = named.filter(({ argument }) => argument === name).map(({ place }) => relative(common, place));
    return [name, isArray ? paths : paths[0]];
  });
  const { folders, files, places, records } = scan;
  return { args: Object.fromEntries(args), folders: [...folders], files: [...files.values()], named, places, records };
}

/** Returns an `InputGuard`, which recognizes each input file by its real path, or by its device and inode. */
export function guardOf({ files, named }: FoundInputs): InputGuard {
  const known = new Set(files.flatMap(({ real, stats }) => [real, `${Number(stats.dev)} ${Number(stats.ino)}`]));
  const places = named.filter(({ real }) => known.has(real)).map(({ place }) => place);
  return {
    paths: new Set([...files.map(({ real }) => real), ...places]),
    has: (path, { dev, ino }) => known.has(path) || known.has(`${dev} ${ino}`),
    overlaps: (out) => named.some(({ real }) => !known.has(real) && isWithin(out, real)),
  };
}

export function inputChanged(path: string): TaskError {
  return new TaskError('input_changed', `${path} changed while it was read; try again when nothing writes to it`);
}

/**
 * Converts an error from reading an input into the job's error. The input existed a moment ago, so a missing file is
 * reported as `input_changed`.
 */
export function readError(path: string, error: unknown): unknown {
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  if (code === 'ENOENT' || code === 'ENOTDIR' || code === 'ELOOP') return inputChanged(path);
  return new TaskError(code === 'EACCES' ? 'invalid_args' : 'file_error', `${path} cannot be read (${code})`);
}

async function existingPath(argument: string, path: string): Promise<Omit<NamedPath, 'place'> & WrittenPath> {
  const [real, written] = await Promise.all([realpath(path), withoutDots(path)]).catch(
    ({ code }: NodeJS.ErrnoException) => {
      throw invalid(`${path} ${code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`}`);
    },
  );
  if (real === '/') throw invalid(`args.${argument} names the whole file system; name a folder in it`);
  return { argument, path, real, ...written };
}

class Scan {
  readonly folders = new Set<string>();
  readonly files = new Map<string, FoundFile>();
  readonly places: string[] = [];
  readonly records: string[] = [];
  #bytes = 0;

  constructor(
    private readonly common: string,
    private readonly realInputs: ReadonlySet<string>,
    private readonly options: ScanOptions,
  ) {}

  async addNamed(named: NamedPath): Promise<void> {
    const path = relative(this.common, named.place);
    if (this.folders.has(path) || this.files.has(path)) return;
    this.places.push(named.place);
    const above: string[] = [];
    for (let at = parentOf(path); at !== '' && !this.folders.has(at); at = parentOf(at)) above.unshift(at);
    for (const folder of above) this.folders.add(folder);
    await this.#add({ path, real: named.real, stats: await statsOf(named.real), under: named }, []);
  }

  /** @param inside the real paths of the folders that the scan has entered to get here */
  async #add(entry: FoundFile, inside: readonly string[]): Promise<void> {
    const { path, stats } = entry;
    const problem = pathProblem(path);
    if (problem !== undefined) throw this.#invalid(path, problem);
    if (stats.isSymbolicLink()) return await this.#add(await this.#targetOf(entry), inside);
    if (stats.isDirectory()) return await this.#addFolder(entry, inside);
    if (!stats.isFile()) throw this.#invalid(path, 'is neither a regular file nor a folder; move it out of the inputs');
    this.files.set(path, entry);
    this.#bytes += Number(stats.size);
    this.#requireCapacityFor(0);
  }

  async #addFolder({ path, real, under }: FoundFile, inside: readonly string[]): Promise<void> {
    this.options.signal.throwIfAborted();
    if (inside.includes(real)) throw this.#invalid(path, 'leads back to a folder that holds it; remove that link');
    this.folders.add(path);
    const listed = await readdir(real, 'buffer').catch((error: unknown) => Promise.reject(readError(real, error)));
    const unnamed = listed.find((name) => !isUtf8(name));
    if (unnamed !== undefined) throw this.#invalid(`${path}/${unnamed}`, 'has a name that is not UTF-8; rename it');
    if (listed.some((name) => String(name) === OUTPUT_RECORD)) this.records.push(`${real}/${OUTPUT_RECORD}`);
    const names = listed
      .map(String)
      .filter(
        (name) => name !== OUTPUT_RECORD && !WAITING_OUTPUTS.test(name) && !KEPT_FILES.test(name) && !isSetAside(name),
      );
    this.#requireCapacityFor(names.length);
    const entries = await inBatches(names.sort(), async (name) => {
      const inner = `${real}/${name}`;
      return { path: `${path}/${name}`, real: inner, stats: await statsOf(inner), under };
    });
    const within = [...inside, real];
    const inputs = (await this.options.earlierOutputs?.without(entries, this.realInputs)) ?? entries;
    for (const entry of inputs) await this.#add(entry, within);
  }

  async #targetOf(link: FoundFile): Promise<FoundFile> {
    const real = await realpath(link.real).catch(({ code }: NodeJS.ErrnoException) => {
      throw this.#invalid(link.path, `is a link that leads nowhere (${code}); repair or remove it`);
    });
    for (let at = real; at !== '/'; at = dirname(at))
      if (this.realInputs.has(at)) return { ...link, real, stats: await statsOf(real) };
    throw this.#invalid(link.path, `is a link that leads out of the inputs, to ${real}; name that as an input too`);
  }

  #requireCapacityFor(entries: number): void {
    requireWithin(this.folders.size + this.files.size + entries, this.#bytes, this.options.limits);
  }

  #invalid(path: string, problem: string): TaskError {
    return invalid(`${join(this.common, path)} ${problem}`);
  }
}

function requireWithin(entries: number, bytes: number, limits: InputLimits): void {
  const excess = excessOf(entries, bytes, limits);
  if (excess !== undefined)
    throw new TaskError('input_too_large', `${excess} here and on the hosts that offer the task`, { final: true });
}

function statsOf(real: string): Promise<BigIntStats> {
  return lstat(real, { bigint: true }).catch((error: unknown) => Promise.reject(readError(real, error)));
}

async function inBatches<From, To>(items: readonly From[], work: (item: From) => Promise<To>): Promise<To[]> {
  const results: To[] = [];
  for (let at = 0; at < items.length; at += AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + AT_ONCE).map(work))));
  return results;
}

function invalid(message: string): TaskError {
  return new TaskError('invalid_args', message);
}
