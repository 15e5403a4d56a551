/**
 * Runs the broker's real core and journal on the test's clock, as a process that can die and answer late. Messages of
 * simulated programs arrive at once. Each message of the supervisor takes `delay()` milliseconds in either direction.
 */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import type { HostPolicy } from '@reelhost/protocol';
import { BrokerError, type ClientOptions } from '@reelhost/sdk';

// Load the broker's test bench by its path. The CLI does not import the broker either, but starts it by its path.
const brokerFolder = dirname(dirname(createRequire(import.meta.url).resolve('@reelhost/broker/main')));
const { CoreBench } = await import(join(brokerFolder, 'tests/core-bench.ts'));

// biome-ignore lint/suspicious/noExplicitAny: a frame of the local protocol
export type Message = Record<string, any>;

/** Receives what the broker pushes, and `{ type: 'closed' }` when the broker dies. */
type Listener = (message: Message) => void;

/** What the broker needs from the simulated host. */
export interface BrokerDependencies {
  /** Returns the content of the policy file, or the reason why the broker refuses it. */
  readonly readPolicy: () => HostPolicy | string;
  readonly onPolicy: (policy: HostPolicy) => void;
  readonly delay: () => number;
}

export class SimulatedBroker {
  isUp = false;
  /** The last policy that the broker has read. */
  policy: HostPolicy = {};
  readonly #bench = new CoreBench();
  readonly #listeners = new Map<number, Listener>();
  #seenAt = Date.now();
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly around: BrokerDependencies) {}

  /** The pids that the broker treats as living processes. */
  get alive(): Set<number> {
    return this.#bench.alive;
  }

  start(policy: HostPolicy): void {
    this.policy = policy;
    this.#bench.policy = policy;
    this.#bench.crash(Date.now() - this.#seenAt);
    this.#seenAt = Date.now();
    this.isUp = true;
    this.#afterTurn();
    this.around.onPolicy(policy);
  }

  die(): void {
    const listeners = [...this.#listeners.values()];
    this.isUp = false;
    this.#listeners.clear();
    clearTimeout(this.#timer);
    for (const listener of listeners) listener({ type: 'closed' });
  }

  /** Returns the connection, and the reply to its `hello`. */
  connect(hello: Message, listener: Listener = () => {}): [connection: number, greeting: Message] {
    this.#catchUp();
    const connection = this.#bench.client(hello);
    this.#listeners.set(connection, listener);
    this.#afterTurn();
    return [connection, this.#bench.greetings.get(connection)];
  }

  request(connection: number, type: string, fields: Message = {}): Message {
    this.#catchUp();
    const reply = this.#bench.request(connection, type, fields);
    this.#afterTurn();
    return reply;
  }

  disconnect(connection: number | undefined): void {
    if (!this.#listeners.delete(connection)) return;
    this.#catchUp();
    this.#bench.disconnect(connection);
    this.#bench.sent.delete(connection);
    this.#afterTurn();
  }

  /** Sends one request on a new connection, and returns the reply. */
  ask(type: string, fields: Message = {}): Message {
    const [connection] = this.connect({});
    const reply = this.request(connection, type, fields);
    this.disconnect(connection);
    return reply;
  }

  /** Replaces `BrokerClient.connect`, and returns a client with only the members that the supervisor uses. */
  async client({ runtimeId, requestTimeoutMs = 30_000 }: ClientOptions): Promise<object> {
    await wait(1);
    if (!this.isUp) throw new BrokerError('not_running', 'nothing listens');
    let latest: Message | undefined;
    let onPush = (): void => {};
    const push = (message: Message): void => {
      latest = message;
      onPush();
    };
    const [connection, greeting] = this.connect({ ...(runtimeId && { runtime_id: runtimeId }) }, push);
    // A connection keeps the order of its requests, and the broker reads them even after their sender has given up.
    let queue: Promise<unknown> = Promise.resolve();
    const send = (type: string, fields: Message = {}): Promise<Message> => {
      const handled = Promise.all([queue, wait(this.around.delay())]).then(() =>
        this.#listeners.has(connection) ? this.#serve(connection, type, fields) : { type: 'error', code: 'closed' },
      );
      queue = handled;
      return new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new BrokerError('request_timeout', 'no answer')), requestTimeoutMs);
        void handled.then(async (reply) => {
          await wait(this.around.delay());
          clearTimeout(timer);
          if (reply.type === 'error') reject(new BrokerError(reply.code ?? reply.error.code, JSON.stringify(reply)));
          else resolve(reply);
        });
      });
    };
    return {
      terms: { brokerVersion: greeting.broker.version },
      reloadPolicy: () => send('reload_policy'),
      executorExited: (name: string, reason: string) => send('executor_exited', { name, reason }),
      cancel: (id: string) => send('cancel', { job_id: id }),
      async inspect(what: string, { topLevel, jobIds, ...query }: Message = {}) {
        const { data, next_cursor } = await send('inspect', { what, ...query, top_level: topLevel, job_ids: jobIds });
        return { data, nextCursor: next_cursor ?? null };
      },
      async *watchRegistry() {
        const first = await send('watch_registry');
        for (latest ??= first; latest.type !== 'closed'; ) {
          const seen = latest;
          yield seen.runtimes;
          if (latest === seen) await new Promise<void>((resolve) => (onPush = resolve));
        }
      },
      close: async () => {
        push({ type: 'closed' });
        await queue;
        this.disconnect(connection);
      },
    };
  }

  #serve(connection: number, type: string, fields: Message): Message {
    if (type !== 'reload_policy') return this.request(connection, type, fields);
    const policy = this.around.readPolicy();
    this.#catchUp();
    this.#deliver();
    this.#bench.policy = policy;
    const reply = this.request(connection, type);
    if (typeof policy === 'string') return reply;
    this.policy = policy;
    this.around.onPolicy(policy);
    return reply;
  }

  #catchUp(): void {
    if (Date.now() > this.#seenAt) this.#bench.pass(Date.now() - this.#seenAt);
    this.#seenAt = Date.now();
  }

  #afterTurn(): void {
    queueMicrotask(() => this.#deliver());
    clearTimeout(this.#timer);
    const { wakeIn } = this.#bench;
    if (wakeIn === null) return;
    this.#timer = setTimeout(
      () => {
        this.#catchUp();
        this.#afterTurn();
      },
      Math.max(1, wakeIn),
    );
  }

  #deliver(): void {
    for (const [connection, listener] of this.#listeners)
      for (const message of this.#bench.sent.get(connection).splice(0)) listener(message);
  }
}
