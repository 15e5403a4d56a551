/**
 * Writes the orders of one `submit`. The content is written once, under an id that is never enqueued, and each job gets
 * hard links to it. Each id gets a claim file before any other file, so that the broker can remove what a killed
 * `submit` leaves behind.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, existsSync, linkSync, rmSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import {
  ORDER_FILES,
  type OrderedCommand,
  type OrderedEnvironment,
  type OrderFile,
  orderFile,
  ordersFolder,
} from '@reelhost/daemon/commands/command-order';
import { type Claim, claimJob, openClaims } from '@reelhost/daemon/commands/order-claims';
import { withUnreadInput } from '@reelhost/daemon/commands/unread-input';
import { diskSpaceSync, settleDisk } from '@reelhost/daemon/platform/disk-space';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';
import { withOrderMark } from '@reelhost/protocol/internal';
import type { BrokerClient, RawJson } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { isRefusal } from '../client/jobs/unconfirmed-job.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatBytes } from '../terminal/amounts.js';
import { MAX_STDIN_BYTES, stdinTooLarge } from './job-stdin.js';

export interface Order {
  readonly command?: OrderedCommand | undefined;
  readonly environment: Omit<OrderedEnvironment, 'schema' | 'hasStdin'>;
  readonly stdin: AsyncIterable<Buffer> | undefined;
}

/** The parts of an order that are specific to one job of a batch, and replace the files that the batch shares. */
type OwnOrder = Required<Pick<Order, 'command'>> & Partial<Pick<Order, 'environment'>>;

/** One job of a `submit`. */
export interface Input {
  readonly args: RawJson;
  readonly line?: number;
  /** The text of the job's line in the file of `--batch`, if the job is a task's. */
  readonly lineText?: string;
  /** A name that is made from the job's line. It replaces `--name`, and must never reach a gateway. */
  readonly name?: string | undefined;
  readonly own?: OwnOrder;
}

/** Matches a value that is only a placeholder, such as `{uses.gpu}`, and so cannot hold a secret. */
const PLACEHOLDER_ONLY = /^\{(?:uses|after)\.[\w.-]+\}$/;

/** Whether this user owns the state directory. Root is no exception, because the host could not read root's files. */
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

/**
 * A callback that enqueues a job. It calls `discardOrder` to remove the new order's files if the broker returns an
 * existing job instead, as it does for a replayed step.
 */
type Enqueue<T> = (id?: string, discardOrder?: () => void) => Promise<T>;

/** Calls `enqueue` for one job, with the id of the job's order if it has one. A schedule passes its own `orderId`. */
export type Submit = <T>(enqueue: Enqueue<T>, orderId?: string, own?: OwnOrder) => Promise<T>;

/**
 * Writes the order, if there is one, and calls `use` with a `submit` function that gives each job that order.
 * @param leavesInput whether the jobs' ids must say that their submitter has not passed on its input
 * @throws CommandError
 */
export async function withOrder<T>(
  client: BrokerClient,
  order: Order | undefined,
  use: (submit: Submit) => Promise<T>,
  leavesInput = false,
): Promise<T> {
  const newId = (): string | undefined => (leavesInput ? withUnreadInput(randomId(order !== undefined)) : undefined);
  if (order === undefined) return use((enqueue) => enqueue(newId()));
  const writer = new OrderWriter(requireStateDir(client), client.terms.hostReserveBytes, order);
  try {
    await writer.write();
    return await use((enqueue, orderId = newId(), own) => writer.submit(enqueue, orderId, own));
  } finally {
    writer.close();
  }
}

function randomId(hasOrder: boolean): string {
  const id = randomBytes(16).toString('hex');
  return hasOrder ? withOrderMark(id) : id;
}

type Chunks = Iterable<Buffer> | AsyncIterable<Buffer>;

class OrderWriter {
  readonly #kinds: OrderFile[] = [];
  readonly #source: Claim;
  #flushing: Promise<void> | undefined;
  #turn: Promise<void> | undefined;

  /** @param reserveBytes the disk space that must stay free, because the broker takes no work below it */
  constructor(
    private readonly stateDir: string,
    private readonly reserveBytes: number,
    private readonly order: Order,
  ) {
    openOrders(stateDir);
    this.#source = this.#claim();
  }

  /** @throws CommandError */
  async write(): Promise<void> {
    const { stdin } = this.order;
    const files = new Map<OrderFile, Chunks>(stdin === undefined ? [] : [['stdin', this.#bounded(stdin)]]);
    for (const [kind, chunks] of [...files, ...this.#texts(this.order)]) {
      await this.#store(this.#source.jobId, kind, chunks);
      this.#kinds.push(kind);
    }
  }

  /** Calls `enqueue` with a new id, once the order of that id is on the disk. */
  async submit<T>(enqueue: Enqueue<T>, orderId?: string, own?: OwnOrder): Promise<T> {
    const claim = this.#claim(orderId);
    let isSent = false;
    try {
      const written = this.#writeJob(claim.jobId, own);
      // Also wait for the previous job's files. Concurrent writes can finish out of sequence, but the jobs must be
      // enqueued in sequence.
      this.#turn = Promise.allSettled([this.#turn, written]).then(() => written);
      await this.#turn;
      isSent = true;
      const job = await enqueue(claim.jobId, () => this.#drop(claim));
      claim.release();
      return job;
    } catch (error) {
      // Keep the claim file if the job may exist. After this process has ended, the broker keeps or removes the order.
      if (!isSent || isRefusal(error)) this.#drop(claim);
      throw error;
    }
  }

  close(): void {
    this.#drop(this.#source);
  }

  async #writeJob(jobId: string, own: OwnOrder | undefined): Promise<void> {
    const texts = this.#texts(own ?? {});
    for (const [kind, chunks] of texts) await this.#store(jobId, kind, chunks);
    await Promise.all(this.#kinds.filter((kind) => !texts.has(kind)).map((kind) => this.#share(kind, jobId)));
    await this.#flushNames();
  }

  #claim(id = randomId(true)): Claim {
    return claimJob(this.stateDir, id);
  }

  #drop(claim: Claim): void {
    for (const kind of ORDER_FILES) rmSync(orderFile(this.stateDir, claim.jobId, kind), { force: true });
    claim.release();
  }

  #texts({ command, environment }: Partial<Order>): Map<OrderFile, Chunks> {
    const hasStdin = this.order.stdin !== undefined;
    const texts = new Map<OrderFile, Chunks>();
    const add = (kind: OrderFile, content: OrderedCommand | OrderedEnvironment): unknown =>
      texts.set(kind, [Buffer.from(JSON.stringify(content))]);
    if (command !== undefined) {
      const { inherited, named, templates } = environment ?? this.order.environment;
      const kept = Object.entries(templates).map(([name, value]) => [
        name,
        PLACEHOLDER_ONLY.test(value) ? value : null,
      ]);
      add('command', {
        ...command,
        given: {
          inherited: Object.keys(inherited),
          named: Object.keys(named),
          templates: Object.fromEntries(kept),
          hasStdin,
        },
      });
    }
    if (environment !== undefined) add('env', { schema: 'reelhost.environment/1', ...environment, hasStdin });
    return texts;
  }

  async #store(id: string, kind: OrderFile, chunks: Chunks): Promise<void> {
    const file = await open(orderFile(this.stateDir, id, kind), 'wx', 0o400);
    try {
      for await (const chunk of chunks) await file.writeFile(chunk);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  async *#bounded(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    const cache = new SourceCacheFolder(this.stateDir);
    const spaceNow = (): number =>
      Math.max(0, cache.bytesOnStateDisk() + diskSpaceSync(this.stateDir).freeBytes - this.reserveBytes);
    let space = spaceNow();
    let size = 0;
    for await (const chunk of chunks) {
      size += chunk.length;
      if (size > MAX_STDIN_BYTES) throw stdinTooLarge();
      if (size > space && (await settleDisk(this.stateDir))) space = size - chunk.length + spaceNow();
      if (size > space) {
        const message = `--stdin is copied to ${this.stateDir}, which has room for only ${formatBytes(space)}`;
        throw new CommandError(ExitCode.unhealthy, message, { cause: { code: 'ENOSPC' } });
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
      // Copy the file instead, because this file system has no hard links, or the file has reached its link limit.
      copyFileSync(from, to);
      await flushFile(to);
    }
  }

  /** Flushes the folder of the orders. Concurrent jobs share one flush, which begins after all their files exist. */
  #flushNames(): Promise<void> {
    this.#flushing ??= new Promise(setImmediate).then(() => {
      this.#flushing = undefined;
      return flushFolder(ordersFolder(this.stateDir));
    });
    return this.#flushing;
  }
}
