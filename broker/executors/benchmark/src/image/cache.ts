/**
 * Keeps pulled images in the container engine, and removes the least recently used ones when the cache is too large. A
 * cached image is tied to its registry and repository, so a job cannot use another project's image just by knowing its
 * digest. Images that the cache did not load are never touched.
 */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { statusOf } from '@reelhost/containers/engine';
import type { FoundEngine } from '@reelhost/containers/find';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { BenchmarkImage } from '@reelhost/daemon/tasks/benchmark';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import type { Options } from '../options.js';
import { loadImage, removeImage } from './load.js';
import { type RunConfig, resolveImage } from './manifest.js';
import type { Registries } from './registry.js';

export const CACHE_LABEL = 'reelhost.cache';
const MAX_IMAGES = 100;
const RETRY_DELAYS_MS = [500, 2_000];

/** An image as the container engine describes it. */
export interface CachedImage {
  readonly Id: string;
  readonly Size: number;
  readonly Config: RunConfig;
}

type PullContext = Pick<TaskContext, 'signal' | 'progress'>;

/** The cache of pulled images. It supports only one job at a time. */
export class ImageCache {
  /** The time of last use, by image id. An image that this process has not used counts as used when it was pulled. */
  readonly #usedAt = new Map<string, number>();

  constructor(
    private readonly host: FoundEngine,
    private readonly registries: Registries,
    private readonly options: Options,
    private readonly log: Logger,
  ) {}

  /**
   * Returns an image from the cache, and pulls it first if it is missing.
   * @throws TaskError `not_allowed`, `pull_refused`, `pull_failed`, `unsupported_spec`, `container_unavailable`
   */
  async get(source: BenchmarkImage, context: PullContext): Promise<CachedImage> {
    const reference = `${this.registries.allowedOrigin(new URL(source.registry))}/${source.repository}@${source.digest}`;
    const name = `localhost/${this.options['image-cache']}:${createHash('sha256').update(reference).digest('hex')}`;
    let image = await this.#inspect(name, context.signal);
    if (image === undefined) {
      await this.#pull(source, name, reference, context);
      image = await this.#inspect(name, context.signal);
      if (image === undefined) throw new TaskError('pull_failed', 'the container engine did not keep the image');
      this.log.info({ event: 'image.pulled', image: reference, bytes: image.Size });
      this.#usedAt.set(image.Id, Date.now());
      // Also check the size from the engine's image list, which `trim` returns. With Docker's containerd store, only
      // that size includes the unpacked layers.
      this.#checkSize((await this.trim(context.signal)).get(image.Id) ?? 0);
    }
    this.#checkSize(image.Size);
    this.#usedAt.set(image.Id, Date.now());
    return image;
  }

  /** Removes an image that the engine refuses to run, so that the next job pulls it again. */
  async evict(id: string): Promise<void> {
    this.#usedAt.delete(id);
    await removeImage(this.host.engine, id);
  }

  /**
   * Removes the least recently used images that exceed the cache's limits. A shared layer counts for each of its
   * images.
   * @returns the size of each image by id, including the removed ones
   */
  async trim(signal: AbortSignal): Promise<ReadonlyMap<string, number>> {
    const { engine } = this.host;
    const filters = { label: [`${CACHE_LABEL}=${this.options['image-cache']}`] };
    const images = await engine.call((abortSignal) => engine.docker.listImages({ filters, abortSignal }), { signal });
    const usedAt = ({ Id, Created }: (typeof images)[number]): number => this.#usedAt.get(Id) ?? Created * 1_000;
    let freeBytes = this.options['image-cache-bytes'];
    for (const [rank, { Id, Size }] of images.sort((a, b) => usedAt(b) - usedAt(a)).entries()) {
      if (rank < MAX_IMAGES && Size <= freeBytes) {
        freeBytes -= Size;
        continue;
      }
      this.#usedAt.delete(Id);
      await engine
        .once((abortSignal) => engine.docker.getImage(Id).remove({ abortSignal }), { signal })
        .catch((error: Error) => this.log.warn({ event: 'image.not_removed', id: Id, reason: error.message }));
    }
    return new Map(images.map(({ Id, Size }) => [Id, Size]));
  }

  async #pull(source: BenchmarkImage, name: string, reference: string, context: PullContext): Promise<void> {
    const labels = { [CACHE_LABEL]: this.options['image-cache'], 'reelhost.source': reference };
    for (const delayMs of [...RETRY_DELAYS_MS, undefined]) {
      const failed = new AbortController();
      const signal = AbortSignal.any([context.signal, failed.signal]);
      try {
        const repository = this.registries.open(source, signal);
        const image = await resolveImage(repository, source.digest, this.host.architecture);
        const total = image.layers.reduce((sum, { size }) => sum + size, 0);
        this.#checkSize(total);
        let done = 0;
        const onBytes = (count: number): void => {
          done += count;
          context.progress({ stage: 'pulling', percent: Math.floor((100 * done) / total) });
        };
        return await loadImage(this.host.engine, { image, repository, name, labels, onBytes }, signal);
      } catch (error) {
        failed.abort();
        // Remove the failed image, because Docker's containerd store keeps the tag of an image that it could not
        // unpack.
        await removeImage(this.host.engine, name);
        context.signal.throwIfAborted();
        if (delayMs === undefined || !(error as TaskError).retryable) throw error;
        await sleep(delayMs, undefined, { signal: context.signal });
      }
    }
  }

  #checkSize(bytes: number): void {
    const limit = this.options['image-cache-bytes'];
    if (bytes > limit)
      throw new TaskError(
        'pull_failed',
        `the image has ${bytes} bytes, and the cache of this host holds ${limit} (--image-cache-bytes)`,
      );
  }

  async #inspect(name: string, signal: AbortSignal): Promise<CachedImage | undefined> {
    const { engine } = this.host;
    try {
      return (await engine.call(() => engine.docker.getImage(name).inspect(), { signal })) as CachedImage;
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw error;
    }
  }
}
