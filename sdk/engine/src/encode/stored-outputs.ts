/**
 * Notes in `workDir` where the store holds the outputs of an unchunked encode. A caller that is killed during their
 * download then only downloads them again.
 */
import { createHash } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { stampOf } from '@reelhost/chunked/internal';
import { FileDiffers, StoreFailed } from '../errors.js';
import type { FileStore } from '../files/file-store.js';
import { makeFolder } from '../files/local-files.js';
import { ignoreLastingRefusal, Places } from '../files/places.js';
import type { Digest, Moved } from '../files/transfer.js';
import { PROGRESS_MS } from '../session/op-request.js';
import type { SessionNames } from './remote-command.js';
import type { EncodeOptions, EncodeRequest, EncodeResult } from './request.js';

export interface StoredObject extends Digest {
  readonly key: string;
}

export interface Note {
  readonly stamp: string;
  readonly result: EncodeResult;
  /** The stored objects, in the order of the result's outputs. */
  readonly objects: readonly StoredObject[];
}

const RESUMED = { code: 'resumed', message: 'resumed with the download of the finished output' };

export class StoredOutputs {
  private constructor(
    private readonly file: string,
    private readonly stamp: string,
    private readonly options: Pick<EncodeOptions, 'signal' | 'onProgress'>,
  ) {}

  /** Returns undefined without a `workDir`. */
  static async of(
    request: EncodeRequest,
    names: SessionNames,
    options: EncodeOptions,
  ): Promise<StoredOutputs | undefined> {
    const { cwd = '.', workDir, placeOutput = (path: string): string => path } = options;
    if (workDir === undefined) return undefined;
    const outputs = [...names.outputs.values()].map((path) => placeOutput(path));
    const name = createHash('sha256').update(JSON.stringify(outputs)).digest('hex').slice(0, 16);
    const stamp = await stampOf(request, [...names.inputs.values()]);
    return new StoredOutputs(resolve(cwd, workDir, `.reelhost-${name}-stored`), stamp, options);
  }

  /**
   * Records the result and its stored objects in `workDir`. The write need not be atomic: a file that a crash has
   * truncated is invalid JSON, so the encode just runs again.
   */
  async note(result: EncodeResult, objects: readonly StoredObject[]): Promise<void> {
    await makeFolder(dirname(this.file));
    await writeFile(this.file, JSON.stringify({ stamp: this.stamp, result, objects }), { flush: true });
  }

  forget(): Promise<void> {
    return rm(this.file, { force: true });
  }

  /** Finishes the download of an earlier call, if the store still has the files. @throws EngineError */
  async recover(files: FileStore): Promise<EncodeResult | undefined> {
    const note = await readFile(this.file, 'utf8')
      .then((text) => JSON.parse(text) as Note)
      .catch(() => undefined);
    const isDone = note?.stamp === this.stamp && (await this.#download(files, note));
    if (note !== undefined && !isDone)
      await files.remove(note.objects.map(({ key }) => key)).catch(ignoreLastingRefusal);
    await this.forget();
    return isDone ? { ...note.result, notices: [RESUMED, ...note.result.notices] } : undefined;
  }

  async #download(files: FileStore, { result, objects }: Note): Promise<boolean> {
    const { signal, onProgress } = this.options;
    const places = new Places(files, '', signal);
    let reportedAt = Date.now();
    const moved: Moved = (done, total) => {
      if (Date.now() < reportedAt + PROGRESS_MS) return;
      reportedAt = Date.now();
      onProgress?.({ share: 1, finished: 0, chunks: 1, transfer: { stage: 'download', share: done / total } });
    };
    for (const [at, object] of objects.entries()) {
      const path = result.outputs[at] ?? '';
      try {
        await places.deliver(object.key, object, path, moved);
      } catch (error) {
        const isGone = error instanceof StoreFailed && error.status === 404;
        if (!isGone && !(error instanceof FileDiffers)) throw error;
        // The earlier call may have delivered this file already, because a delivered object is removed from the store.
        if (!(await places.holds(path, object))) return false;
      }
    }
    return true;
  }
}
