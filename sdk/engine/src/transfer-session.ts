/** What both kinds of sessions share: files that come in and go out through the store. */
import { basename } from 'node:path';
import type { SessionContext } from './context.js';
import { FileDiffers, StoreFailed } from './errors.js';
import type { Json } from './gateway-api.js';
import { Input } from './input.js';
import type { Brought, Destination, Places, Source } from './places.js';
import { Session, type Step } from './session.js';
import type { Digest } from './transfer.js';

/** How to stage a file. */
export interface StageOptions {
  /** For people. */
  readonly label?: string;
}

type OnStored = (object: Digest & { readonly key: string }) => Promise<void>;

/** Most bytes of an object that is in the store already. The runner's quota is usually lower. */
const MAX_STAGED_BYTES = 2 ** 40;
const MAX_INLINE_BYTES = 4 * 1024 ** 2;

/** A session with files. */
export abstract class TransferSession extends Session {
  protected readonly places: Places;
  protected readonly maxSec: number;
  readonly #maxOutputBytes: number;
  readonly #roomWithinMs: number;
  #published = 0;

  constructor(context: SessionContext, places: Places) {
    super(context);
    this.places = places;
    this.#roomWithinMs = context.startWithinMs ?? context.stalledAfterMs;
    this.maxSec = context.order.timeoutSec;
    this.#maxOutputBytes = context.order.maxOutputBytes;
  }

  /**
   * Sends a file of the session to its place. It arrives once and whole, also if the computer is lost meanwhile.
   * With `isLast` the session closes before the download, so that the runner need not wait for it.
   * `onStored` runs before the download, once the object would outlast this process.
   * @throws OpFailed output_too_large, publish_failed, FileDiffers, StoreFailed
   */
  async publish(
    path: string,
    to: Destination,
    options: { contentType?: string; label?: string; isLast?: boolean; onStored?: OnStored | undefined } = {},
  ): Promise<Digest> {
    const { contentType = 'application/octet-stream', label = `publish ${path}` } = options;
    return await this.sent(
      to,
      label,
      (putUrl) => ({
        op: 'publish',
        args: async (jobId) => ({ path, putUrl: await putUrl(jobId), maxBytes: this.#maxOutputBytes, contentType }),
      }),
      options.isLast,
      options.onStored,
    );
  }

  /** Runs an op that ends with a PUT, and delivers the object. */
  protected async sent(
    to: Destination,
    label: string,
    step: (putUrl: (jobId: string) => Promise<string>) => Omit<Step, 'label'>,
    isLast = false,
    onStored?: OnStored,
  ): Promise<Digest> {
    this.#published += 1;
    const number = this.#published;
    for (let isRepeated = false; ; isRepeated = true) {
      let key = '';
      const putUrl = async (jobId: string): Promise<string> => {
        key = `runner-staging/${jobId}/${number}`;
        return await this.places.store.presign({
          method: 'PUT',
          key,
          maxBytes: this.#maxOutputBytes,
          evictable: 'transit',
        });
      };
      const result = await this.run({ ...step(putUrl), label });
      try {
        const digest = digestOf(result);
        // A bucket cannot limit an upload, so the limit is checked again before a byte is read.
        if (digest.bytes > this.#maxOutputBytes) {
          throw new FileDiffers(`the runner has sent ${digest.bytes} bytes, more than maxOutputBytes`);
        }
        // A gateway may clear a job's staging folder when the job ends.
        if (isLast || onStored !== undefined) key = await this.places.keep(key, digest.bytes);
        await onStored?.({ key, ...digest });
        if (isLast) await this.close();
        await this.places.deliver(key, digest, to, this.moving(label, 'download'));
        return digest;
      } catch (error) {
        // Nobody will take this object. A bucket would keep it for ever.
        if (error instanceof FileDiffers) await this.places.store.remove([key]).catch(() => undefined);
        // The runner remembers an upload whose object an earlier life of this engine has already taken.
        if (isRepeated || !(error instanceof StoreFailed) || error.status !== 404) throw error;
      }
    }
  }

  /** Uploads a source now, to stay until the work ends. The step lets the runner fetch it, as often as needed. */
  protected async staging(source: Source, path: string, options: StageOptions): Promise<{ step: Step; key: string }> {
    const { label = `stage ${path}` } = options;
    if (isStored(source)) return { step: this.#stageStep(label, path, async () => source), key: source.key };
    const key = this.places.newKey();
    const digest = await this.places.put({ key }, await this.places.contentOf(source), this.moving(label, 'upload'));
    return { step: this.#stageStep(label, path, async () => ({ key, ...digest })), key };
  }

  /** Like `staging`, but the upload waits for its turn in the batch, and the store may evict it. */
  protected async stagingInTurn(source: Source, path: string, options: StageOptions): Promise<Step> {
    this.placement.suggestName(basename(typeof source === 'string' ? source : isStored(source) ? source.key : path));
    if (isStored(source)) return (await this.staging(source, path, options)).step;
    const { label = `stage ${path}` } = options;
    const content = await this.places.contentOf(source);
    const key = this.places.newKey();
    const input = new Input(this.places.store, key, label, (evictable) => {
      const until = Date.now() + this.#roomWithinMs;
      return this.places.put({ key, evictable }, content, this.moving(label, 'upload'), (why) => {
        this.placement.tellWaiting(why, false);
        return Date.now() < until;
      });
    });
    await this.placement.ahead(content.bytes, () => input.cache());
    return { ...this.#stageStep(label, path, () => input.provide()), done: () => input.fetched() };
  }

  #stageStep(label: string, path: string, provide: () => Promise<Brought>): Step {
    const args = async (): Promise<Json> => {
      const { key, bytes = MAX_STAGED_BYTES, sha256 } = await provide();
      const url = await this.places.store.presign({ method: 'GET', key });
      return { url, path, maxBytes: bytes, ...(sha256 !== undefined && { sha256 }) };
    };
    return { op: 'stage', label, args };
  }

  /** Reads a small file by `read` or `readFile`. */
  protected async content(op: string, path: string): Promise<Buffer> {
    const args = { path, maxBytes: MAX_INLINE_BYTES };
    const { content, encoding } = await this.run({ op, label: `read ${path}`, args: () => args });
    return Buffer.from(String(content), encoding === 'base64' ? 'base64' : 'utf8');
  }
}

function isStored(source: Source): source is { readonly key: string } {
  return typeof source !== 'string' && 'key' in source;
}

function digestOf({ bytes, sha256 }: Json): Digest {
  if (typeof bytes === 'number' && typeof sha256 === 'string') return { bytes, sha256: sha256.toLowerCase() };
  throw new FileDiffers('the runner does not say what it has sent');
}
