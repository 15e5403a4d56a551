/**
 * Writes the orders of one `submit`. The content is written once, under an id that is never enqueued, and each job gets
 * hard links. An id is claimed before its first file exists, so the broker removes what a killed `submit` leaves.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, existsSync, linkSync, rmSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import {
  type Claim,
  claimJob,
  diskSpaceSync,
  ORDER_FILES,
  type OrderedCommand,
  type OrderedEnvironment,
  type OrderFile,
  openClaims,
  orderFile,
  ordersFolder,
  SourceCacheFolder,
  settleDisk,
} from '@reelhost/daemon/internal';
import { flushFile, flushFolder } from '@reelhost/daemon/platform';
import { withOrderMark } from '@reelhost/protocol/internal';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { requireStateDir } from '../client/connection.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatBytes } from '../terminal/amounts.js';
import { MAX_STDIN_BYTES, stdinTooLarge } from './job-stdin.js';

export interface Order {
  readonly command?: OrderedCommand | undefined;
  readonly environment: Omit<OrderedEnvironment, 'schema' | 'hasStdin'>;
  readonly stdin: AsyncIterable<Buffer> | undefined;
}

/** After these the job may exist. */
const UNSURE = /^(?:unknown_outcome|request_timeout|client_closed|connection_closed|protocol_violation)$/;

/** Root is not the owner of another user's host, which could not read its files. */
export function ownsHost(stateDir: string): boolean {
  return existsSync(stateDir) && statSync(stateDir).uid === process.geteuid?.();
}

/** Creates the folder of the orders. @throws CommandError usage unless this user owns the host */
export function openOrders(stateDir: string): void {
  if (!ownsHost(stateDir)) {
    const message = `only the host's owner can use "submit -- COMMAND", --env and --stdin; ${stateDir} is not yours`;
    throw new CommandError(ExitCode.usage, message);
  }
  openClaims(stateDir);
}

/** Enqueues one job, under the id that it is given if the job has an order. A schedule brings its own `orderId`. */
type Submit = <T>(enqueue: (id?: string) => Promise<T>, orderId?: string) => Promise<T>;

/** Writes the order, if there is one, for all jobs that `use` submits. @throws CommandError */
export async function withOrder<T>(
  client: BrokerClient,
  order: Order | undefined,
  use: (submit: Submit) => Promise<T>,
): Promise<T> {
  if (order === undefined) return use((enqueue) => enqueue());
  const writer = new OrderWriter(requireStateDir(client), client.terms.hostReserveBytes);
  try {
    await writer.write(order);
    return await use((enqueue, orderId) => writer.submit(enqueue, orderId));
  } finally {
    writer.close();
  }
}

class OrderWriter {
  readonly #kinds: OrderFile[] = [];
  readonly #source: Claim;
  #flushing: Promise<void> | undefined;

  /** `reserveBytes` stay free on the disk: below them the broker takes no work. */
  constructor(
    private readonly stateDir: string,
    private readonly reserveBytes: number,
  ) {
    openOrders(stateDir);
    this.#source = this.#claim();
  }

  /** @throws CommandError */
  async write({ command, environment, stdin }: Order): Promise<void> {
    const env: OrderedEnvironment = { schema: 'reelhost.environment/1', ...environment, hasStdin: stdin !== undefined };
    if (stdin !== undefined) await this.#store('stdin', this.#bounded(stdin));
    if (command !== undefined) await this.#store('command', [Buffer.from(JSON.stringify(command))]);
    await this.#store('env', [Buffer.from(JSON.stringify(env))]);
  }

  /** Calls `enqueue` with a new id, once the order of that id is on the disk. */
  async submit<T>(enqueue: (id: string) => Promise<T>, orderId?: string): Promise<T> {
    const claim = this.#claim(orderId);
    let isSent = false;
    try {
      await Promise.all(this.#kinds.map((kind) => this.#share(kind, claim.jobId)));
      await this.#flushNames();
      isSent = true;
      const job = await enqueue(claim.jobId);
      claim.release();
      return job;
    } catch (error) {
      // In doubt the claim stays, and the broker decides when this process has ended.
      if (!isSent || (error instanceof BrokerError && !UNSURE.test(error.code))) this.#drop(claim);
      throw error;
    }
  }

  close(): void {
    this.#drop(this.#source);
  }

  #claim(id = withOrderMark(randomBytes(16).toString('hex'))): Claim {
    return claimJob(this.stateDir, id);
  }

  #drop(claim: Claim): void {
    for (const kind of ORDER_FILES) rmSync(orderFile(this.stateDir, claim.jobId, kind), { force: true });
    claim.release();
  }

  async #store(kind: OrderFile, chunks: Iterable<Buffer> | AsyncIterable<Buffer>): Promise<void> {
    const file = await open(orderFile(this.stateDir, this.#source.jobId, kind), 'wx', 0o400);
    try {
      for await (const chunk of chunks) await file.writeFile(chunk);
      await file.sync();
    } finally {
      await file.close();
    }
    this.#kinds.push(kind);
  }

  async *#bounded(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    const cache = new SourceCacheFolder(this.stateDir);
    const roomNow = (): number =>
      Math.max(0, cache.bytesOnStateDisk() + diskSpaceSync(this.stateDir).freeBytes - this.reserveBytes);
    let room = roomNow();
    let size = 0;
    for await (const chunk of chunks) {
      size += chunk.length;
      if (size > MAX_STDIN_BYTES) throw stdinTooLarge();
      if (size > room && (await settleDisk(this.stateDir))) room = size - chunk.length + roomNow();
      if (size > room) {
        const message = `--stdin is copied to ${this.stateDir}, which has room for only ${formatBytes(room)}`;
        throw new CommandError(ExitCode.unhealthy, message);
      }
      await cache.makeRoom(this.reserveBytes, chunk.length);
      yield chunk;
    }
  }

  async #share(kind: OrderFile, jobId: string): Promise<void> {
    const [from, to] = [orderFile(this.stateDir, this.#source.jobId, kind), orderFile(this.stateDir, jobId, kind)];
    try {
      linkSync(from, to);
    } catch {
      // This file system has no hard links, or the file has as many as it allows.
      copyFileSync(from, to);
      await flushFile(to);
    }
  }

  /** The jobs of a batch share one flush, which begins after all their names exist. */
  #flushNames(): Promise<void> {
    this.#flushing ??= new Promise(setImmediate).then(() => {
      this.#flushing = undefined;
      return flushFolder(ordersFolder(this.stateDir));
    });
    return this.#flushing;
  }
}
