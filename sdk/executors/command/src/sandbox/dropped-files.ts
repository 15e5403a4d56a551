/** Finds what a program has written into the sandbox's memory, where it ends with the job. */
import { relative } from 'node:path';
import { isWithin } from '@reelhost/daemon/internal';
import type { ShownInputs } from './job-inputs.js';
import type { Layout } from './layout.js';
import { namesWritten } from './named-inputs.js';
import type { SandboxStart } from './sandbox-start.js';

export class DroppedFiles {
  /** The folders in memory where a program is likely to put a result, with the prefix that names them in a warning. */
  readonly #likely = new Map<string, string>();

  /** The layout is complete, and the paths are real. */
  constructor(
    private readonly layout: Layout,
    { fileFolder, overlays }: ShownInputs,
    workingDir: string,
    private readonly home: string | undefined,
  ) {
    if (fileFolder !== undefined && this.#isInMemory(fileFolder)) this.#likely.set(fileFolder, 'beside file: ');
    if (this.#isInMemory(workingDir)) this.#likely.set(workingDir, './');
    for (const folder of overlays) {
      const way = relative(workingDir, folder);
      this.#likely.set(folder, isWithin(folder, workingDir) ? `./${way && `${way}/`}` : `${way}/`);
    }
  }

  /** They must be opened before the program starts. */
  get folders(): string[] {
    return [...this.#likely.keys()];
  }

  /** What lies in the working directory and among the inputs. */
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

  /** Programs keep their caches and settings in the home. */
  withoutSettings(folder: string, names: readonly string[]): string[] {
    return names.filter((name) => folder !== this.home || !name.startsWith('.'));
  }

  #isInMemory(path: string): boolean {
    return this.layout.mountOf(path)?.kind === 'memory';
  }
}
