/**
 * Connects the executor to a workspace's agent (agent.ts). It starts the agent in the volume container on demand, and
 * again after the container engine or the agent was unavailable. It also restarts a stopped volume container, because a
 * restart of the engine stops all containers. Any request may be sent again after a failure (see protocol.ts).
 */
import type { Duplex } from 'node:stream';
import { type Engine, EngineAway, statusOf } from '@reelhost/containers/engine';
import { isFromEarlierBoot } from '@reelhost/containers/labels';
import { outputs } from '@reelhost/containers/output';
import { TaskError } from '@reelhost/sdk';
import {
  type AgentAnswer,
  type AgentOps,
  FILES_GONE,
  frame,
  MAX_BODY_BYTES,
  MAX_HEAD_BYTES,
  type Quota,
} from './protocol.js';
import { agentCommand } from './source.js';

/** The timeout of one request. It must allow for removing a large tree, which takes longest. */
const ANSWER_MS = 60_000;
const NOTHING = Buffer.alloc(0);

/** An answer with its body. */
export type Answered<K extends keyof AgentOps> = AgentOps[K]['answer'] & { readonly body: Buffer };

/** An error from the agent, with one of our codes or one of the file system's. */
export class AgentRefusal extends Error {
  override readonly name = 'AgentRefusal';
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

interface Waiting {
  settle(head: Buffer, body: Buffer): void;
  fail(error: Error): void;
}

interface Connection {
  readonly stream: Duplex;
  readonly waiting: Waiting[];
  end(error: Error): void;
}

/** Sends requests to the agent of one workspace. */
export class AgentLink {
  #connection: Promise<Connection> | undefined;
  #containerRestarts = 0;

  constructor(
    private readonly engine: Engine,
    private readonly containerName: string,
    private readonly quota: Quota,
  ) {}

  /** How often a request has found the volume container stopped. */
  get containerRestarts(): number {
    return this.#containerRestarts;
  }

  /**
   * Sends a request and returns its response.
   * @throws AgentRefusal, or TaskError `container_unavailable` if the workspace is lost or the engine stays unavailable
   */
  async ask<K extends keyof AgentOps>(
    op: K,
    ask: AgentOps[K]['ask'],
    signal: AbortSignal,
    body: Buffer = NOTHING,
  ): Promise<Answered<K>> {
    const answer = await this.engine.call(
      async (abortSignal) => {
        abortSignal.addEventListener('abort', () => this.close());
        return send(await this.#connect(), Buffer.from(JSON.stringify({ op, ...ask })), body);
      },
      { signal, callMs: ANSWER_MS },
    );
    const head = JSON.parse(answer.head.toString()) as AgentAnswer;
    if (head.code === FILES_GONE) throw lost('its files were removed from the container engine');
    if (head.code !== undefined) throw new AgentRefusal(String(head.code), String(head.message));
    return Object.assign(head, { body: answer.body }) as unknown as Answered<K>;
  }

  /** Ends the agent. The next request starts it again. */
  close(): void {
    void this.#connection
      ?.then((connection) => connection.end(new EngineAway('the connection to the agent was closed')))
      .catch(() => undefined);
    this.#connection = undefined;
  }

  #connect(): Promise<Connection> {
    if (this.#connection !== undefined) return this.#connection;
    const forget = (): void => {
      if (this.#connection === opened) this.#connection = undefined;
    };
    const opened: Promise<Connection> = this.#open(forget);
    this.#connection = opened;
    opened.catch(forget);
    return opened;
  }

  async #open(onEnd: () => void): Promise<Connection> {
    const stream = await this.#start().catch(async (error: unknown) => {
      // After any error response, check whether the container is stopped or missing. The message cannot tell us,
      // because container engines word those errors differently.
      if (statusOf(error) === undefined) throw error;
      await this.#restartContainer();
      return this.#start();
    });
    const waiting: Waiting[] = [];
    const connection: Connection = {
      stream,
      waiting,
      end(error) {
        onEnd();
        stream.destroy();
        for (const each of waiting.splice(0)) each.fail(error);
      },
    };
    stream.on('error', () => undefined);
    read(stream, waiting).then(connection.end, connection.end);
    return connection;
  }

  /**
   * Starts the volume container if it has stopped. It never creates one, because the engine would then replace a
   * missing volume with an empty one.
   */
  async #restartContainer(): Promise<void> {
    const container = this.engine.docker.getContainer(this.containerName);
    try {
      const { State, Config } = await container.inspect();
      if (State.Running) return;
      // Treat the workspace as lost after a reboot. Nothing flushes the volume, so a power failure may have truncated
      // files that an op has reported as written.
      if (isFromEarlierBoot({ Labels: Config.Labels, State: State.Status })) throw lost('the host has rebooted');
      this.#containerRestarts += 1;
      await container.start();
    } catch (error) {
      if (statusOf(error) === 404) throw lost('its container or its volume was removed');
      // Status 304 means that an earlier request has started the container meanwhile.
      if (statusOf(error) !== 304) throw error;
    }
  }

  async #start(): Promise<Duplex> {
    const exec = await this.engine.docker.getContainer(this.containerName).exec({
      Cmd: [...agentCommand('agent'), JSON.stringify(this.quota)],
      AttachStdin: true,
      AttachStdout: true,
      AttachStderr: true,
    });
    return exec.start({ hijack: true, stdin: true });
  }
}

function lost(reason: string): TaskError {
  return new TaskError('container_unavailable', `the workspace was lost, because ${reason}; open a new session`);
}

function send(connection: Connection, head: Buffer, body: Buffer): Promise<{ head: Buffer; body: Buffer }> {
  return new Promise((resolve, reject) => {
    connection.waiting.push({ settle: (answer, content) => resolve({ head: answer, body: content }), fail: reject });
    for (const piece of frame(head, body)) connection.stream.write(piece);
  });
}

/** Reads the agent's responses, and settles the waiting requests in order. @returns why the responses have ended */
async function read(stream: Duplex, waiting: Waiting[]): Promise<Error> {
  let held: Buffer[] = [];
  let have = 0;
  let want = 8;
  let said = '';
  for await (const { from, bytes } of outputs(stream)) {
    if (from === 'stderr') {
      said = (said + bytes.toString()).slice(-500);
      continue;
    }
    held.push(bytes);
    have += bytes.length;
    while (have >= want) {
      const all: Buffer = held.length === 1 ? (held[0] as Buffer) : Buffer.concat(held);
      held = [all];
      const [head, body] = [all.readUInt32BE(0), all.readUInt32BE(4)];
      if (head > MAX_HEAD_BYTES || body > MAX_BODY_BYTES)
        throw new EngineAway('the agent sent a frame that is too long');
      want = 8 + head + body;
      if (have < want) break;
      waiting.shift()?.settle(all.subarray(8, 8 + head), all.subarray(8 + head, want));
      held = [all.subarray(want)];
      have -= want;
      want = 8;
    }
  }
  return new EngineAway(`the agent of the workspace ended${said === '' ? '' : `: ${said}`}`);
}
