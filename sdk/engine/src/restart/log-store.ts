/**
 * Keeps the log of one piece of work in the store. Some stores allow one write per second for a key, so each write goes to
 * a new key: first the head `NAME.json`, then the records `NAME/SERIES/1.json`, `2.json` and so on (log-records.ts).
 *
 * Each write is one object, so a crash leaves the log as it was before or after it. A restart adds to the series that it
 * finds. Removing the head removes the log. Reading needs no listing, because a store may not allow one.
 */
import { randomUUID } from 'node:crypto';
import type { RunLog } from '../core/restart-state.js';
import { Cancelled, GatewayAway, StoreFailed } from '../errors.js';
import { type FileStore, listAll } from '../files/file-store.js';
import { readIfPresent, readSmall, writeSmall } from '../files/transfer.js';
import { DamagedLog, type Head, parseHead, recordOf, withRecord } from './log-records.js';

/** The state of the stored log: its head, and the `count` records after it that were read or written successfully. */
interface Series {
  readonly head: Head;
  readonly count: number;
  readonly lastText: string;
  readonly log: RunLog;
}

const RECORDS_AT_ONCE = 16;
/** How often a record must be missing, while the head is readable, before it counts as absent. */
const ABSENT_AFTER_TRIES = 3;
/**
 * A new job rewrites the log's head object if it is older than this, because a store that expires old files would
 * remove the head first.
 */
const RENEW_HEAD_AFTER_MS = 60_000;

export class LogStore {
  readonly #headKey: string;
  /** The series that the next record extends. It is undefined if the next write must begin with a head. */
  #series: Series | undefined;
  /** The records that this run has read, or has tried to write. */
  readonly #recordKeys = new Set<string>();
  #mayHoldLog = false;
  #lastWrite: Promise<unknown> = Promise.resolve();

  /** `name` is the key of the log without an extension. */
  constructor(
    private readonly store: FileStore,
    private readonly name: string,
    private readonly signal: AbortSignal | undefined,
    private readonly now: () => number = Date.now,
  ) {
    this.#headKey = `${name}.json`;
  }

  /** Whether the store may hold a log that this run must update and remove. */
  get mayHoldLog(): boolean {
    return this.#mayHoldLog;
  }

  /**
   * Reads the log. Returns undefined if the store has no usable log, or refuses access to it. For a new job, it first
   * checks that the store lists the log. If the store cannot list, it tries the download only if `isNeeded`.
   * @throws at an outage, or if the store lists the log but cannot sign a URL for it
   */
  async read(isNewJob: boolean, isNeeded: boolean): Promise<RunLog | undefined> {
    // List first, because a bucket may answer 403 for an absent object, and a download would retry that.
    if (isNewJob && !((await this.#isListed(this.#headKey)) ?? isNeeded)) return undefined;
    try {
      const text = await this.#readHead();
      const head = parseHead(text);
      if (!('series' in head)) return head.log;
      this.#series = await this.#readRecords({ head, count: 0, lastText: text, log: head.log });
      return this.#series.log;
    } catch (error) {
      if (error instanceof DamagedLog || isRefusal(error)) return undefined;
      // Any other error comes from the caller's own store, which may just refuse this key.
      if (isInterruption(error) || (await this.#isListed(this.#headKey))) throw error;
      return undefined;
    }
  }

  /** Takes over the log that was read, so that this run updates and removes it. */
  adopt(): void {
    this.#mayHoldLog = true;
  }

  /** Assumes that the store holds no log of this run, so that `remove` does nothing until the next write. */
  disown(): void {
    this.#mayHoldLog = false;
  }

  /**
   * Stores the log's new state, once all earlier writes have ended.
   * @throws StoreFailed, Cancelled, GatewayAway, and errors of the caller's store
   */
  write(log: RunLog): Promise<void> {
    const written = this.#lastWrite.then(() => {
      const series = this.#series;
      if (series === undefined) return this.#writeHead(log);
      const isOld = Math.abs(this.now() - series.head.writtenAtMs) > RENEW_HEAD_AFTER_MS;
      return isOld && log.jobId !== series.log.jobId ? this.#writeHead(log) : this.#writeRecord(series, log);
    });
    this.#lastWrite = written.catch(() => undefined);
    return written;
  }

  /** Removes this run's log, and the records that earlier logs have left. @throws if the log is still there */
  async remove(store: FileStore = this.store): Promise<void> {
    if (!this.#mayHoldLog) return;
    await store.remove([this.#headKey]);
    this.#mayHoldLog = false;
    this.#series = undefined;
    for (const key of await listAll(store, `${this.name}/`).catch(() => [])) this.#recordKeys.add(key);
    await this.#removeRecords(store);
  }

  async #readRecords(start: Series): Promise<Series> {
    for (let series = start; ; ) {
      const keys = Array.from({ length: RECORDS_AT_ONCE }, (_, at) => this.#keyOf(series.head, series.count + 1 + at));
      const texts = await Promise.all(keys.map((key) => this.#readRecord(key)));
      for (const [at, key] of keys.entries()) {
        const text = texts[at] ?? (await this.#readAgain(key));
        if (text === undefined && texts.slice(at).some((later) => later !== undefined)) throw new DamagedLog();
        if (text === undefined) return series;
        this.#recordKeys.add(key);
        const log = withRecord(series.lastText, series.log, text);
        series = { ...series, count: series.count + 1, lastText: text, log };
      }
    }
  }

  /**
   * Retries a record that seems to be missing, because a briefly failing store gives the same answer as for an absent
   * record, and the log would then seem to lack its last ops. Each try first reads the head to check that the store
   * works.
   */
  async #readAgain(key: string): Promise<string | undefined> {
    for (let tries = 1; tries < ABSENT_AFTER_TRIES; tries += 1) {
      await this.#readHead();
      const text = await this.#readRecord(key);
      if (text !== undefined) return text;
    }
    return undefined;
  }

  #readHead(): Promise<string> {
    return readSmall(() => this.store.presign({ method: 'GET', key: this.#headKey }), this.signal);
  }

  async #readRecord(key: string): Promise<string | undefined> {
    try {
      return await readIfPresent(() => this.store.presign({ method: 'GET', key }), this.signal);
    } catch (error) {
      // Treat the record as absent if the store does not list it, because the caller's own store may refuse to sign a
      // URL for an absent object.
      if (isInterruption(error) || (await this.#isListed(key)) !== false) throw error;
      return undefined;
    }
  }

  async #writeHead(log: RunLog): Promise<void> {
    const head: Head = { version: 2, series: randomUUID(), writtenAtMs: this.now(), log };
    const text = JSON.stringify(head);
    // Forget the old series before the upload, because even an upload that fails may have replaced the head.
    this.#series = undefined;
    await this.#put(this.#headKey, text);
    this.#series = { head, count: 0, lastText: text, log };
    await this.#removeRecords(this.store);
  }

  async #writeRecord(series: Series, log: RunLog): Promise<void> {
    const key = this.#keyOf(series.head, series.count + 1);
    const text = recordOf(series.lastText, series.log, log);
    this.#recordKeys.add(key);
    await this.#put(key, text);
    // Update `#series` only if the log has not been removed during the upload.
    if (this.#series === series) this.#series = { ...series, count: series.count + 1, lastText: text, log };
  }

  async #put(key: string, text: string): Promise<void> {
    const content = Buffer.from(text);
    const url = async (): Promise<string> => {
      const signed = await this.store.presign({ method: 'PUT', key, maxBytes: content.length });
      this.#mayHoldLog = true;
      return signed;
    };
    await writeSmall(url, content, this.signal);
  }

  /** Removes the known records and ignores a failure, because no head refers to them any more. */
  async #removeRecords(store: FileStore): Promise<void> {
    const keys = [...this.#recordKeys];
    this.#recordKeys.clear();
    if (keys.length > 0) await store.remove(keys).catch(() => undefined);
  }

  #keyOf({ series }: Head, number: number): string {
    return `${this.name}/${series}/${number}.json`;
  }

  /** Whether the store lists the key. Returns undefined if the store cannot list. */
  #isListed(key: string): Promise<boolean | undefined> {
    return this.store.list(key).then(
      (found) => found.length > 0,
      () => undefined,
    );
  }
}

export function isRefusal(error: unknown): boolean {
  return error instanceof StoreFailed && (error.status ?? 500) < 500;
}

function isInterruption(error: unknown): boolean {
  return error instanceof StoreFailed || error instanceof GatewayAway || error instanceof Cancelled;
}
