/** Implements what media and workspace sessions share: staging and publishing files through the store. */
import { randomUUID } from 'node:crypto';
import { basename } from 'node:path';
import { FileDiffers, OpFailed, ResultsDiffer } from '../errors.js';
import { Input } from '../files/input.js';
import {
  type Brought,
  type Destination,
  ignoreLastingRefusal,
  isLastingRefusal,
  isMissingObject,
  type Places,
  type Source,
} from '../files/places.js';
import { SharedInput, type Uploader } from '../files/shared-input.js';
import type { Digest } from '../files/transfer.js';
import type { Json } from '../gateway/gateway-api.js';
import type { OpLog } from '../restart/op-log.js';
import type { SessionContext } from './context.js';
import { Session, type Step } from './session.js';

/** How to stage a file. */
export interface StageOptions {
  /** A name for people to read, which appears in events and errors. */
  readonly label?: string;
}

type OnStored = (object: Digest & { readonly key: string }) => Promise<void>;

/** An op that ends with a PUT of the session's file `path`. */
interface Upload extends Pick<Step, 'op' | 'label' | 'timeoutSec'> {
  readonly path: string;
  /** The op's arguments, without the URL. */
  readonly args: Json;
}

interface Delivery {
  readonly isLast?: boolean;
  readonly onStored?: OnStored | undefined;
}

interface Uploaded {
  readonly key: string;
  readonly result: Json;
  /** The session's `changeCount` right after the op. */
  readonly changeCount: number;
  /** Set if the uploaded object is gone from the store, but the destination already has its content. */
  readonly isDelivered?: true;
}

const ANY_CONTENT = 'application/octet-stream';
/** The size limit for staging an object that is already in the store. The runner's quota is usually lower. */
const MAX_STAGED_BYTES = 2 ** 40;
const MAX_INLINE_BYTES = 4 * 1024 ** 2;

/** A session that stages and publishes files through the store. */
export abstract class TransferSession extends Session {
  protected readonly places: Places;
  protected readonly maxSec: number;
  readonly #maxOutputBytes: number;
  readonly #spaceWithinMs: number;
  readonly #signal: AbortSignal | undefined;
  #published = 0;

  constructor(context: SessionContext, log: OpLog, places: Places) {
    super(context, log);
    this.places = places;
    this.#spaceWithinMs = context.startWithinMs ?? context.stalledAfterMs;
    this.#signal = context.signal;
    this.maxSec = context.order.timeoutSec;
    this.#maxOutputBytes = context.order.maxOutputBytes;
  }

  /**
   * Sends a file of the session to `to`. It arrives once and whole, even if the runner is lost meanwhile. With `isLast`
   * the session closes before the download, so that the runner need not wait for it. `onStored` runs before the
   * download, once the file is in the store under a key from which a later process could still fetch it.
   * @throws OpFailed output_too_large, publish_failed, FileDiffers, StoreFailed
   */
  async publish(
    path: string,
    to: Destination,
    options: { contentType?: string; label?: string; isLast?: boolean; onStored?: OnStored | undefined } = {},
  ): Promise<Digest> {
    const { contentType = ANY_CONTENT, label = `publish ${path}` } = options;
    return await this.sent(this.#publishing(path, label, contentType), to, options);
  }

  #publishing(path: string, label: string, contentType: string): Upload {
    return { op: 'publish', label, path, args: { path, maxBytes: this.#maxOutputBytes, contentType } };
  }

  /** Runs an op in which the runner uploads a file to the store, and then delivers that file to `to`. */
  protected sent(upload: Upload, to: Destination, delivery: Delivery = {}): Promise<Digest> {
    const sent = this.#send(upload, to, delivery);
    // Do not enforce call order for a stream or with `onStored`, because the reader or the callback may wait for later
    // calls.
    if (typeof to === 'string' || 'key' in to) return delivery.onStored === undefined ? this.inCallOrder(sent) : sent;
    return sent.catch((error: unknown) => {
      if (isMissingObject(error) || error instanceof ResultsDiffer)
        to.once('error', () => undefined).destroy(error as Error);
      throw error;
    });
  }

  async #send(upload: Upload, to: Destination, delivery: Delivery): Promise<Digest> {
    this.#published += 1;
    const number = this.#published;
    const first = await this.inTurn(async () => {
      const uploaded = await this.#upload(upload, number);
      // A repeated op may return an object that the earlier run has already delivered and removed. Check for that now,
      // because the file may have to be uploaded again, and a later call could change it in the session.
      if (!this.log.isRepeating || !(await this.places.isMissing(uploaded.key))) return uploaded;
      const isDelivered = delivery.onStored === undefined && (await this.places.holds(to, digestOf(uploaded.result)));
      return isDelivered ? { ...uploaded, isDelivered } : await this.#uploadAgain(upload, uploaded);
    });
    if (first.isDelivered) {
      await this.places.removeLeftovers(to);
      if (delivery.isLast === true) await this.close();
      return digestOf(first.result);
    }
    try {
      return await this.#deliver(first, upload.label, to, delivery);
    } catch (error) {
      if (!isMissingObject(error) || (typeof to !== 'string' && !('key' in to) && to.destroyed)) throw error;
    }
    // The object is missing because a full store has evicted it, so have the runner upload the file again.
    return await this.#deliver(await this.inTurn(() => this.#uploadAgain(upload, first)), upload.label, to, delivery);
  }

  /**
   * Runs an op in which the runner uploads a file to the store. `number` counts the program's uploads and names the
   * object. An upload without one is the client's own repetition, so it gets a random key and is not logged.
   */
  async #upload({ op, label, timeoutSec, args }: Upload, number?: number): Promise<Uploaded> {
    const { store } = this.places;
    let key = '';
    const stepTo = (name: number | string): Step => ({
      op,
      label,
      timeoutSec,
      identity: () => args,
      args: async (jobId) => {
        key = `runner-staging/${jobId}/${name}`;
        const maxBytes = this.#maxOutputBytes;
        return { ...args, putUrl: await store.presign({ method: 'PUT', key, maxBytes, evictable: 'transit' }) };
      },
    });
    const replay = { ...stepTo(`replay-${number}`), done: () => store.remove([key]).catch(ignoreLastingRefusal) };
    const result = await this.perform({ ...stepTo(number ?? randomUUID()), replay, isUnlogged: number === undefined });
    return { key, result, changeCount: this.changeCount };
  }

  /**
   * Has the runner upload a file again because its object is gone from the store. The copy is used only if its digest
   * is the same, because later ops of this run or an earlier one may have replaced the file. Otherwise the original op
   * runs again.
   * @throws ResultsDiffer if the file differs or is gone, and this run has changed the session since the first upload
   */
  async #uploadAgain(upload: Upload, first: Uploaded): Promise<Uploaded> {
    const { op, path, label } = upload;
    const publish = op === 'publish' ? upload : this.#publishing(path, label, ANY_CONTENT);
    const uploadCopy = (): Promise<Uploaded | undefined> =>
      this.#upload(publish).catch((error: unknown) => {
        if (error instanceof OpFailed) return undefined;
        throw error;
      });
    const copy = await uploadCopy();
    if (copy !== undefined && copy.result['sha256'] === first.result['sha256']) return copy;
    if (copy !== undefined) await this.places.store.remove([copy.key]).catch(ignoreLastingRefusal);
    if (this.changeCount !== first.changeCount) throw new ResultsDiffer(label, first.result, copy?.result ?? null);
    if (!this.log.isAhead) return await this.#upload(upload);
    await this.placement.startOver(`the earlier run's session no longer has this ${path}`);
    // Try to publish the file first, because rebuilding the session may already have repeated the render.
    return (await uploadCopy()) ?? (await this.#upload(upload));
  }

  async #deliver(
    { key: staged, result }: Uploaded,
    label: string,
    to: Destination,
    delivery: Delivery,
  ): Promise<Digest> {
    const { isLast = false, onStored } = delivery;
    let key = staged;
    try {
      const digest = digestOf(result);
      // Check `maxOutputBytes` here too, before the download, because a bucket cannot limit the size of an upload.
      if (digest.bytes > this.#maxOutputBytes) {
        throw new FileDiffers(`the runner has sent ${digest.bytes} bytes, more than maxOutputBytes`);
      }
      // Move the object out of `runner-staging/` first, because a gateway may remove a job's objects there when the job
      // ends.
      if (isLast || onStored !== undefined) key = await this.places.keep(key, digest.bytes);
      await onStored?.({ key, ...digest });
      if (isLast) await this.close();
      await this.places.deliver(key, digest, to, this.moving(label, 'download'));
      return digest;
    } catch (error) {
      // Remove the object, because nobody will fetch it and a bucket would keep it for ever.
      if (error instanceof FileDiffers || isLastingRefusal(error))
        await this.places.store.remove([key]).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Runs a stage op after its upload. In resumable work the op is queued before the upload has finished, so that the
   * order of ops does not depend on the speed of uploads. The op of a stream is queued only afterwards, because a later
   * op may feed that stream.
   */
  protected async runStage(source: Source, step: Promise<Step>): Promise<void> {
    const isStream = typeof source !== 'string' && !(source instanceof Uint8Array) && !isStored(source);
    await this.run(this.log.isResumable && !isStream ? step : await step);
  }

  /**
   * Uploads a source now, and keeps it in the store until the work ends. The returned step lets a runner fetch it, as
   * often as needed.
   */
  protected async staging(source: Source, path: string, options: StageOptions): Promise<{ step: Step; key: string }> {
    const { label = `stage ${path}` } = options;
    if (isStored(source)) {
      // Capture `stored` instead of `source`. Closures share their captured variables, so capturing `source` would also
      // keep an uploaded `Buffer` in memory for as long as its step exists.
      const stored = source;
      const { key } = stored;
      const identity = async (): Promise<unknown> => [
        path,
        this.log.isResumable ? await this.places.versionOf(key) : key,
      ];
      return { step: { ...this.#stageStep(label, path, async () => stored), identity }, key };
    }
    const key = this.places.newKey();
    const digest = await this.places.put({ key }, await this.places.contentOf(source), this.moving(label, 'upload'));
    return { step: this.#stageStep(label, path, async () => ({ key, ...digest })), key };
  }

  /** Like `staging`, but the upload waits for its turn in the `Lookahead` queue, and the store may evict the copy. */
  protected async stagingInTurn(source: Source, path: string, options: StageOptions): Promise<Step> {
    this.placement.suggestName(basename(typeof source === 'string' ? source : isStored(source) ? source.key : path));
    const { label = `stage ${path}` } = options;
    if (source instanceof SharedInput) return await this.#stagingShared(source, path, label);
    if (isStored(source)) return (await this.staging(source, path, options)).step;
    const content = await this.places.contentOf(source);
    const key = this.places.newKey();
    const input = new Input(this.places.store, key, label, (evictable) =>
      this.places.put({ key, evictable }, content, this.moving(label, 'upload'), this.#waitsForRoom()),
    );
    await this.placement.ahead(content.bytes, () => input.cache());
    return { ...this.#stageStep(label, path, () => input.provide()), done: () => input.fetched() };
  }

  async #stagingShared(input: SharedInput, path: string, label: string): Promise<Step> {
    const by: Uploader = {
      store: this.places.store,
      signal: this.#signal,
      moved: this.moving(label, 'upload'),
      waitsForRoom: () => this.#waitsForRoom(),
    };
    await this.placement.ahead(input.missingBytes, () => input.cache(by));
    return { ...this.#stageStep(label, path, () => input.provide(by)), done: () => input.fetched(by) };
  }

  #waitsForRoom(): (why: string) => boolean {
    const until = Date.now() + this.#spaceWithinMs;
    return (why) => {
      this.placement.notifyWaiting(why, false);
      return Date.now() < until;
    };
  }

  #stageStep(label: string, path: string, provide: () => Promise<Brought>): Step {
    const args = async (): Promise<Json> => {
      const { key, bytes = MAX_STAGED_BYTES, sha256 } = await provide();
      const url = await this.places.store.presign({ method: 'GET', key });
      return { url, path, maxBytes: bytes, ...(sha256 !== undefined && { sha256 }) };
    };
    return { op: 'stage', label, args, identity: ({ sha256 }) => [path, sha256] };
  }

  /** Reads a small file by `read` or `readFile`. */
  protected async content(op: string, path: string): Promise<Buffer> {
    const args = { path, maxBytes: MAX_INLINE_BYTES };
    const { content, encoding } = await this.run({ op, path, label: `read ${path}`, args: () => args });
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
