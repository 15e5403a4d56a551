/** Finds files that a program has written into the sandbox's in-memory folders, which are lost when the job ends. */
import type { Dirent } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, relative } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import type { ShownInputs } from './job-inputs.js';
import type { Layout } from './layout.js';
import { namesWritten } from './named-inputs.js';
import type { SandboxStart } from './sandbox-start.js';

export class DroppedFiles {
  /**
   * Maps each in-memory folder where a program is likely to put a result to the prefix, such as `./`, that a warning
   * puts before the names of its files.
   */
  readonly #likely = new Map<string, string>();

  /** `layout` must already have all its mounts, and all paths must be real paths. */
  constructor(
    private readonly layout: Layout,
    { file, overlays }: ShownInputs,
    workingDir: string,
    private readonly home: string | undefined,
  ) {
    const fileFolder = file && dirname(file);
    if (fileFolder !== undefined && this.#isInMemory(fileFolder)) this.#likely.set(fileFolder, 'beside file: ');
    if (this.#isInMemory(workingDir)) this.#likely.set(workingDir, './');
    for (const folder of overlays) {
      const way = relative(workingDir, folder);
      this.#likely.set(folder, isWithin(folder, workingDir) ? `./${way && `${way}/`}` : `${way}/`);
    }
  }

  /** The folders that must be opened before the program starts, so that they can be listed afterwards. */
  get folders(): string[] {
    const { home } = this;
    return [...this.#likely.keys(), ...(home !== undefined && this.#isInMemory(home) ? [home] : [])];
  }

  /** Lists what the program has written into its working directory and among its inputs. */
  async likelyResults(start: SandboxStart): Promise<string[]> {
    const results: string[] = [];
    for (const [folder, prefix] of this.#likely) {
      const isOverlay = this.layout.mountOf(folder)?.isOverlay === true;
      const names = isOverlay ? await namesWritten(start.pathTo(folder), folder) : start.namesIn(folder);
      const scaffold = this.layout.scaffoldIn(folder);
      for (const name of this.withoutSettings(folder, names).sort())
        if (!scaffold.has(`${folder}/${name}`)) results.push(prefix + name);
    }
    return results;
  }

  /**
   * Lists the files that the program has written into the home folder, except those in dot folders and those that
   * `likelyResults` lists. For a new folder, it lists the folder but not its content.
   */
  async elsewhereInHome(start: SandboxStart): Promise<string[]> {
    const { home, layout } = this;
    if (home === undefined || !this.#isInMemory(home)) return [];
    const scaffold = layout.scaffoldIn(home);
    const found: string[] = [];
    const visit = async (inner: string): Promise<void> => {
      const seen = start.pathTo(home) + inner;
      for (const entry of await entriesOf(seen)) {
        const name = `${inner}/${entry.name}`;
        if (name.startsWith('/.') || layout.mountOf(home + name) !== layout.mountOf(home)) continue;
        if (scaffold.has(home + name)) {
          if (entry.isDirectory()) await visit(name);
        } else if (!this.#likely.has(home + inner) && (await holdsFile(seen, entry))) found.push(`~${name}`);
      }
    };
    await visit('');
    return found.sort();
  }

  /** Filters out hidden names if `folder` is the home folder, because programs keep their caches and settings there. */
  withoutSettings(folder: string, names: readonly string[]): string[] {
    return names.filter((name) => folder !== this.home || !name.startsWith('.'));
  }

  #isInMemory(path: string): boolean {
    return this.layout.mountOf(path)?.kind === 'memory';
  }
}

/**
 * Whether an entry is or contains a file, without following links. It lets the caller skip empty folders, such as a new
 * `~/Downloads`, whose loss is harmless.
 */
async function holdsFile(folder: string, entry: Dirent): Promise<boolean> {
  if (!entry.isDirectory()) return true;
  const path = `${folder}/${entry.name}`;
  for (const inner of await entriesOf(path)) if (await holdsFile(path, inner)) return true;
  return false;
}

function entriesOf(folder: string): Promise<Dirent[]> {
  return readdir(folder, { withFileTypes: true }).catch(() => []);
}
