/**
 * `reelhost watch FOLDER --out FOLDER`: encodes every film that comes into a folder, and never touches it.
 *
 * A film is one job (feed.ts). Its id comes from the folder, the film's name, inode, size and time, and the
 * command. So whatever dies, the next look finds the same job at the broker and no film is encoded twice. Two watches of
 * one folder share their jobs.
 *
 * Order of events: a film stands still → nobody writes it → job → outcome → remembered. A film that fails is named and
 * left alone until it changes, or until `--retry`. When the cause is another one (a full disk, no ffmpeg), all wait. A
 * folder whose disk was taken away is waited for.
 */
import { existsSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { fileMark } from '@reelhost/daemon/local-run';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { type BrokerClient, BrokerError, type JobHandle } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';
import { watchParentPipe } from '../host/parent-pipe.js';
import { expandHome, runningHost } from '../host/paths.js';
import { asCommandError } from '../jobs/broker-access.js';
import { untilLost } from '../run/local-host.js';
import { noticesOf } from '../run/preset-result.js';
import { fieldsOf, listOf, numberOf, textOf } from '../status/json-fields.js';
import { endOf } from '../tasks/job-end.js';
import { afterFailure } from './after-failure.js';
import { type Feed, type FeedFlags, feedOf } from './feed.js';
import { type Film, isRemote, look, Stillness, writtenNow } from './folder.js';
import { commandKey, digest, identityOf } from './identity.js';
import { type Memo, WatchMemory } from './memory.js';
import { Voice } from './voice.js';

const STILL_MS = 5_000;
/** Another computer may write with pauses, and nobody here sees it. */
const STILL_REMOTE_MS = 60_000;
const LOOK_EVERY_MS = 2_000;
/** Looking takes at most this part of the time, however many files there are. */
const LOOK_SHARE = 0.05;
/** The next try, when the cause was not the film. */
const HELD_MS = 60_000;
/** The next try of a film that met such causes again and again. */
const REST_MS = 3_600_000;
/** Stands among the names of films for what lets all of them wait. No file has this name. */
const HELD = '/';
/** The exit code after a second Ctrl-C. */
const INTERRUPTED = 130;
/** The next try, when the broker has just gone. */
const SOON_MS = 5_000;

/** The options of `watch`. */
export interface WatchOptions extends FeedFlags {
  readonly ext?: readonly string[];
  readonly subfolders?: boolean;
  readonly once?: boolean;
  readonly retry?: boolean;
  readonly atOnce: number;
  readonly settle?: number;
  readonly attached?: boolean;
  readonly json?: boolean;
}

/** @returns 0; with `--once` 1 when a film failed */
export async function watch(folder: string, words: readonly string[], options: WatchOptions): Promise<number> {
  const feed = feedOf(words, options);
  const isSeen = process.stdout.isTTY === true && options.json !== true;
  const voice = new Voice(options.attached === true ? 'up' : isSeen ? 'terminal' : 'program');
  watchParentPipe();
  const places = await findPlaces(folder, options, voice);
  const watcher = new Watcher({ ...places, feed, options, voice });
  const endSignals = onStopSignal(() => watcher.stop());
  voice.tell({ event: 'watching', ...places, command: feed.title });
  return watcher.run().finally(endSignals);
}

/** Absolute paths without links. The watch of an `up` waits for a disk that comes later. @throws CommandError usage */
async function findPlaces(
  folder: string,
  options: WatchOptions,
  voice: Voice,
): Promise<{ folder: string; out: string }> {
  const [from, to] = [expandHome(folder), expandHome(options.out ?? folder)];
  for (let told = ''; ; await wait(SOON_MS)) {
    // Only the last folder is made: the others may belong to a disk that is not there.
    // `recursive` tolerates a second watch that makes it at the same moment.
    if (to !== from && !existsSync(to) && isFolder(dirname(to))) mkdirSync(to, { recursive: true });
    const missing = [from, to].find((path) => !isFolder(path));
    if (missing === undefined) break;
    const reason = `${missing} is not a folder; make it first`;
    if (options.attached !== true) throw new CommandError(ExitCode.usage, reason);
    if (told !== reason) voice.tell({ event: 'held', reason, againInMs: SOON_MS });
    told = reason;
  }
  const places = { folder: realpathSync(from), out: options.out === undefined ? '' : realpathSync(to) };
  if (places.folder === places.out) {
    throw new CommandError(ExitCode.usage, 'the results need a folder of their own, or they would be encoded again');
  }
  return places;
}

function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** What a watch works with. */
interface Setup {
  readonly folder: string;
  /** Empty for a task without `--out`. */
  readonly out: string;
  readonly feed: Feed;
  readonly options: WatchOptions;
  readonly voice: Voice;
}

class Watcher {
  readonly #isRemote: boolean;
  readonly #stillness: Stillness;
  readonly #memory: WatchMemory;
  /** What stays the same when a release changes the words of a preset. */
  readonly #command: unknown;
  readonly #running = new Map<string, Promise<void>>();
  /** What was told last of each film and link. */
  readonly #named = new Map<string, string>();
  readonly #tally = { done: 0, failed: 0, skipped: 0 };
  #client: BrokerClient | undefined;
  #watch: ReturnType<typeof untilLost> | undefined;
  #heldUntil = 0;
  /** When a film that rests may begin again, by its identity. */
  readonly #rests = new Map<string, number>();
  #isStopped = false;
  #isOpening = false;
  /** Whether something happened since the last pause began. */
  #isWoken = false;
  #endPause: () => void = () => undefined;

  constructor(private readonly setup: Setup) {
    const { folder, out, feed, options } = setup;
    this.#isRemote = isRemote(folder);
    this.#stillness = new Stillness(options.settle ?? (this.#isRemote ? STILL_REMOTE_MS : STILL_MS), !this.#isRemote);
    this.#command = commandKey(folder, out, feed.key);
    this.#memory = new WatchMemory(
      join(runningHost(options).stateDir, 'watched', `${digest(this.#command)}.jsonl`),
      options.retry === true,
    );
  }

  /** Ends the watch. A film in work goes on. */
  stop(): void {
    if (this.#isStopped) process.exit(INTERRUPTED);
    // Everything is on the disk, so nobody has to wait for a host that is not ready.
    if (this.#isOpening) process.exit(ExitCode.done);
    this.#isStopped = true;
    this.#wake();
  }

  async run(): Promise<number> {
    const { options, voice } = this.setup;
    // Says at once when this computer has no ffmpeg. `up` tries again by itself.
    if (options.attached !== true) await this.#host();
    let wasBusy = false;
    while (!this.#isStopped) {
      const startedAt = performance.now();
      const { ready, growing } = this.#look();
      const isHeld = Date.now() < this.#heldUntil;
      for (const [at, film] of ready.slice(0, isHeld ? 0 : options.atOnce - this.#running.size).entries()) {
        if (!this.#isStopped) await this.#begin(film, ready.length - at - 1);
      }
      const isBusy = this.#running.size + ready.length + growing > 0;
      if (!isBusy && (wasBusy || options.once === true)) voice.tell({ event: 'idle', ...this.#tally });
      if (!isBusy && options.once === true) break;
      wasBusy = isBusy;
      // A host without work may end.
      if (this.#running.size === 0) await this.#leaveHost();
      const tookMs = performance.now() - startedAt;
      await this.#pause(Math.max(Math.min(LOOK_EVERY_MS, options.settle ?? LOOK_EVERY_MS), tookMs / LOOK_SHARE));
    }
    // `up` says itself that it stops.
    const isTold = options.attached !== true && (options.once !== true || this.#isStopped);
    if (isTold) voice.tell({ event: 'ends', running: this.#running.size });
    await this.#leaveHost();
    return options.once === true && this.#tally.failed > 0 ? ExitCode.unexpected : ExitCode.done;
  }

  /** The films that can begin now, and how many are not complete yet. */
  #look(): { ready: Film[]; growing: number } {
    const { folder, out, options } = this.setup;
    try {
      const gone = [folder, out || folder].find((path) => !isFolder(path));
      if (gone !== undefined) throw new CommandError(ExitCode.unhealthy, `${gone} is not there any more`);
      return this.#next();
    } catch (error) {
      if (options.once === true) throw error;
      this.#hold((error as Error).message, SOON_MS);
      return { ready: [], growing: 1 };
    }
  }

  #next(): { ready: Film[]; growing: number } {
    const { folder, out, options, voice } = this.setup;
    const extensions = options.ext ?? (options.task === undefined ? undefined : ['*']);
    const { films, links, unnamed, skipped } = look(folder, out, options.subfolders === true, extensions);
    const earlier = films
      .filter((film) => this.#memory.failedEarlier(film.name) && this.#isSettled(film))
      .map(({ name }) => ({ file: name, reason: 'it failed in an earlier run; add --retry' }));
    for (const file of links) if (this.#isNews(file, 'link')) voice.tell({ event: 'link', file });
    for (const file of unnamed) if (this.#isNews(file, 'unnamed')) voice.tell({ event: 'unnamed', file });
    for (const { file, reason } of [...skipped, ...earlier]) {
      if (this.#isNews(file, reason)) voice.tell({ event: 'skipped', file, reason });
    }
    this.#tally.skipped = links.length + unnamed.length + skipped.length + earlier.length;
    const open = films.filter((film) => !this.#running.has(film.name) && !this.#isSettled(film));
    const still = this.#stillness.sift(open, Date.now());
    const written = this.#running.size < options.atOnce ? writtenNow(still) : new Set();
    const ready = still.filter(({ path }) => !written.has(path));
    const isReady = new Set(ready);
    const news = open.filter((film) => !isReady.has(film) && this.#isNews(film.name, 'growing'));
    if (news[0] !== undefined) voice.tell({ event: 'arrived', file: news[0].name, more: news.length - 1 });
    return { ready, growing: open.length - ready.length };
  }

  #isNews(name: string, what: string): boolean {
    const isNew = this.#named.get(name) !== what;
    this.#named.set(name, what);
    return isNew;
  }

  #isSettled(film: Film): boolean {
    const memo = this.#memory.of(film.name);
    if (memo === undefined || memo.identity !== this.#identityOf(film)) return false;
    return memo.state !== 'again' || (this.#rests.get(memo.identity) ?? 0) > Date.now();
  }

  #identityOf(film: Film): string {
    return identityOf(this.#command, film, this.#isRemote);
  }

  async #begin(film: Film, waiting: number): Promise<void> {
    const { out, feed, options, voice } = this.setup;
    const { name } = film;
    const identity = this.#identityOf(film);
    const known = this.#memory.of(name);
    const attempt = known?.identity === identity ? known.attempt : 0;
    const memo = { name, identity, attempt, results: known?.results ?? [] };
    const id = digest([identity, attempt]);
    try {
      const client = await this.#host();
      const job = await feed.submit(client, { id, film, out, results: memo.results }).catch(async (error: unknown) => {
        if (!(error instanceof BrokerError && error.code === 'invalid_enqueue')) throw error;
        // An earlier watch may have submitted it with other options, such as another priority.
        await client.status(id).catch(() => Promise.reject(error));
        return client.attach(id);
      });
      this.#named.delete(HELD);
      voice.tell({ event: 'begins', file: name, job: job.jobId, waiting });
      const followed = this.#follow(job, memo).finally(() => {
        this.#running.delete(name);
        this.#named.delete(name);
        this.#wake();
      });
      this.#running.set(name, followed);
    } catch (error) {
      if (!(error instanceof CommandError || error instanceof BrokerError)) throw error;
      const mistake = asCommandError(error) as CommandError;
      if (mistake.code === ExitCode.usage && options.attached !== true) {
        await this.#leaveHost();
        throw mistake;
      }
      // A broker that has just gone is back soon, or the next look starts another one.
      this.#hold(error.message, error instanceof BrokerError ? SOON_MS : HELD_MS);
    }
  }

  async #follow(job: JobHandle, memo: Omit<Memo, 'state'>): Promise<void> {
    const { voice, options } = this.setup;
    const shown = (async () => {
      for await (const { percent, detail } of job.progress()) voice.progress(memo.name, percent, detail);
    })().catch(() => undefined);
    // The client was closed: the next look finds the job again.
    const outcome = await job.outcome.catch(() => undefined);
    await shown;
    if (outcome === undefined) return;
    const about = { file: memo.name, job: job.jobId };
    if (options.task !== undefined) {
      // A task may have side effects, so only --retry runs it again.
      const end = endOf(job.jobId, outcome);
      const state = end.state === 'done' ? 'done' : 'failed';
      this.#memory.add({ ...memo, state });
      this.#tally[state] += 1;
      if (end.error !== undefined) return voice.tell({ event: 'failed', ...about, reason: end.error.message });
      return voice.tell({ event: 'done', ...about, result: end.result?.value() ?? null });
    }
    if (outcome.state === 'completed') {
      const result = fieldsOf(outcome.result);
      const outputs = listOf(result['outputs']).map((output) => {
        const { path, bytes } = fieldsOf(output);
        return { path: textOf(path) ?? '', bytes: numberOf(bytes) ?? 0 };
      });
      const results = outputs.map(({ path }) => fileMark(path)).filter((mark) => mark !== undefined);
      this.#memory.add({ ...memo, state: 'done', results });
      this.#tally.done += 1;
      const durationMs = numberOf(result['durationMs']) ?? 0;
      return voice.tell({ event: 'done', ...about, outputs, durationMs, notices: noticesOf(result) });
    }
    const { message } = outcome.error;
    const isCancelled = outcome.state === 'cancelled';
    const next = afterFailure({ ...outcome.error, isCancelled }, memo.attempt, this.setup.options.once === true);
    if (next === 'failed') this.#memory.add({ ...memo, state: 'failed' });
    else this.#memory.add({ ...memo, state: 'again', attempt: memo.attempt + 1 });
    if (next === 'hold') return this.#hold(message);
    if (next === 'look') return;
    if (next === 'rest') this.#rests.set(memo.identity, Date.now() + REST_MS);
    this.#tally.failed += 1;
    const reason = next === 'rest' ? `${message}; it is tried again in an hour` : message;
    voice.tell({ event: 'failed', ...about, reason: isCancelled ? 'it was cancelled' : reason });
  }

  /** Lets all films wait. The reason is told once. */
  #hold(reason: string, againInMs = HELD_MS): void {
    this.#heldUntil = Date.now() + againInMs;
    if (this.#isNews(HELD, reason)) this.setup.voice.tell({ event: 'held', reason, againInMs });
  }

  async #host(): Promise<BrokerClient> {
    if (this.#client?.isConnected === false) await this.#leaveHost();
    if (this.#client === undefined) {
      this.#isOpening = true;
      const client = await this.setup.feed.open().finally(() => {
        this.#isOpening = false;
      });
      this.#client = client;
      this.#watch = untilLost(client);
      void this.#watch.lost.then(() => this.#leaveHost());
    }
    return this.#client;
  }

  async #leaveHost(): Promise<void> {
    this.#watch?.end();
    await this.#client?.close();
    this.#client = undefined;
    await Promise.all(this.#running.values());
  }

  #wake(): void {
    this.#isWoken = true;
    this.#endPause();
  }

  async #pause(ms: number): Promise<void> {
    if (!this.#isWoken) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ms);
        this.#endPause = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    this.#isWoken = false;
  }
}
