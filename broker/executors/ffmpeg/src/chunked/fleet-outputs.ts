/**
 * Keeps the outputs of a fleet job in its folder of chunks. A download gets its name only when it is complete and
 * flushed, and that name contains the fingerprint of the inputs. So a job that was killed before its delivery finds the
 * outputs, and does not encode again.
 */
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { link, rename } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { stampOf } from '@reelhost/chunked/internal';
import { pathExists } from '@reelhost/daemon/fs/disk-errors';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import type { EncodeResult } from '@reelhost/engine';
import { TaskError } from '@reelhost/sdk';
import { copyContent } from '../local/file-copy.js';
import { realPath } from '../local/local-names.js';
import type { PreparedCommand } from '../local/own-command.js';

const RESUMED = { code: 'resumed', message: 'resumed with the finished output' };

export class FleetOutputs {
  readonly #paths: string[];
  readonly #record: string;

  private constructor(
    private readonly folder: string,
    private readonly command: PreparedCommand,
    stamp: string,
  ) {
    this.#paths = command.verdict.outputs.map((name, at) => join(folder, `output-${at}-${stamp}${extname(name)}`));
    this.#record = join(folder, `result-${stamp}.json`);
  }

  /**
   * Opens the outputs in a folder of chunks. Their fingerprint (`stamp`) covers the inputs but not the command, because
   * the folder belongs to one command.
   */
  static async open(folder: string, command: PreparedCommand): Promise<FleetOutputs> {
    const { verdict, renamed, shown } = command;
    const read = [...verdict.inputs.map((name) => realPath(renamed.names, name)), ...shown.map(({ path }) => path)];
    const files = [...new Set(read)].filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
    return new FleetOutputs(folder, command, (await stampOf([], files)).slice(0, 16));
  }

  /**
   * Returns the result of an earlier run if all its outputs exist. Otherwise it removes the leftovers, to free their
   * space.
   */
  recover(): EncodeResult | undefined {
    if (this.#paths.length === 0 || !this.#paths.every((path) => pathExists(path))) {
      for (const name of readdirSync(this.folder))
        if (/^(?:output|result)-/.test(name)) rmSync(join(this.folder, name));
      return undefined;
    }
    // The result file is missing if the job was killed right after the download. Only the log and notices are lost
    // then.
    const saved = pathExists(this.#record) ? (JSON.parse(readFileSync(this.#record, 'utf8')) as EncodeResult) : {};
    const result = { log: '', chunks: 1, notices: [], ...saved, outputs: this.#paths };
    return { ...result, notices: [RESUMED, ...result.notices] };
  }

  /** Returns the path to which the engine client must download an output of the command. @throws TaskError */
  place(path: string): string {
    const { verdict, renamed } = this.command;
    const placed = this.#paths[verdict.outputs.findIndex((name) => realPath(renamed.names, name) === path)];
    if (placed !== undefined) return placed;
    throw new TaskError('refused', `${path} cannot be written by a runner; name it by a plain path`);
  }

  record(result: EncodeResult): void {
    writeWhole(this.#record, JSON.stringify(result));
  }

  /**
   * Puts the downloaded outputs into the job's work folder. They are linked or copied, so that the originals survive a
   * restart, which discards the work folder. An output that was joined from chunks is moved instead, because the chunks
   * can be joined again.
   */
  async handOver({ outputs, chunks }: EncodeResult): Promise<void> {
    const { verdict, run } = this.command;
    for (const path of outputs) {
      const to = join(run.sessionDir, verdict.outputs[this.#paths.indexOf(path)] ?? '');
      if (chunks > 1) await rename(path, to);
      // Not every file system has hard links.
      else await link(path, to).catch(() => copyContent(path, to));
    }
  }
}
