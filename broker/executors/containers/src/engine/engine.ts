/**
 * Calls a container engine through dockerode. Each call has its own timeout, because a hung engine never replies. Calls
 * are retried while the engine is unavailable, so that an op can survive a restart of the engine.
 */
import { Agent, type ClientRequestArgs } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import Docker from 'dockerode';

/** The default timeout of one attempt. */
const CALL_MS = 20_000;
/** How long a call is retried while the engine is unavailable. */
const AWAY_MS = 45_000;
const AGAIN_MS = 250;

/** The size limit of a response, which dockerode holds in memory. Program output is streamed, and is exempt. */
const MAX_ANSWER_BYTES = 64 * 1024 ** 2;

/** Reports that the engine is unavailable. It may come back. */
export class EngineAway extends Error {
  override readonly name = 'EngineAway';
}

/** How long a call may take. */
export interface CallLimits {
  /** Aborts the call and its retries. */
  readonly signal?: AbortSignal | undefined;
  /** The timeout of one attempt. */
  readonly callMs?: number;
}

/** Returns the HTTP status of the engine's error response, or undefined for any other error. */
export function statusOf(error: unknown): number | undefined {
  return (error as { statusCode?: number }).statusCode;
}

/** Converts the engine's error response to a TaskError, and returns any other error unchanged. */
export function refused(error: unknown): unknown {
  const status = statusOf(error);
  if (status === undefined) return error;
  const { json, message } = error as { json?: { message?: string }; message: string };
  // Remove ids from the message, because they would make the same error look new each time.
  const reason = String(json?.message ?? message)
    .replace(/[0-9a-f]{64}/g, '…')
    .slice(0, 500);
  return new TaskError('container_unavailable', `the container engine refused (${status}): ${reason}`, {
    retryable: status >= 500,
    cause: error,
  });
}

/** An HTTP agent that drops the connection when a response exceeds `MAX_ANSWER_BYTES`. */
class BoundedAgent extends Agent {
  override createConnection(
    options: ClientRequestArgs,
    created?: (error: Error | null, stream: Duplex) => void,
  ): Socket {
    const socket = super.createConnection(options, created) as Socket;
    if ((options.headers as Record<string, unknown> | undefined)?.['Upgrade'] !== undefined) return socket;
    return socket.on('data', () => socket.bytesRead > MAX_ANSWER_BYTES && socket.destroy());
  }
}

/** An engine behind a Unix socket. */
export class Engine {
  readonly docker: Docker;

  constructor(readonly socketPath: string) {
    // Set these fields explicitly, or dockerode would fill them from environment variables about another engine.
    const elsewhere = { host: undefined, port: undefined, ca: undefined, cert: undefined, key: undefined };
    const options = { ...elsewhere, protocol: 'http', socketPath, agent: new BoundedAgent({ keepAlive: false }) };
    this.docker = new Docker(options as Docker.DockerOptions);
  }

  /**
   * Calls the engine, and retries while it is unavailable. `work` may run several times, and receives the signal that
   * aborts each attempt.
   * @throws the engine's error, TaskError `container_unavailable` if it stays unavailable, or the reason of `signal`
   */
  async call<T>(work: (abortSignal: AbortSignal) => Promise<T>, limits: CallLimits = {}): Promise<T> {
    const { signal } = limits;
    const until = performance.now() + AWAY_MS;
    while (true) {
      try {
        return await this.once(work, limits);
      } catch (error) {
        if (!(error instanceof EngineAway)) throw error;
        if (performance.now() + AGAIN_MS > until)
          throw new TaskError('container_unavailable', `the container engine is unreachable: ${error.message}`, {
            retryable: true,
            cause: error,
          });
        await sleep(AGAIN_MS, undefined, signal === undefined ? {} : { signal }).catch(() => undefined);
      }
    }
  }

  /** Calls the engine a single time. @throws the engine's refusal, EngineAway, or the reason of `signal` */
  async once<T>(work: (abortSignal: AbortSignal) => Promise<T>, limits: CallLimits = {}): Promise<T> {
    const { signal, callMs = CALL_MS } = limits;
    if (signal?.aborted) throw abortReason(signal);
    const call = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    let stop: () => void = () => undefined;
    const ended = new Promise<never>((_resolve, reject) => {
      const end = (why: string): void => {
        reject(new EngineAway(why));
        call.abort();
      };
      timer = setTimeout(end, callMs, `no answer within ${callMs / 1000} s`);
      stop = () => end('stopped');
      signal?.addEventListener('abort', stop, { once: true });
    });
    try {
      return await Promise.race([work(call.signal), ended]);
    } catch (error) {
      throw signal?.aborted ? abortReason(signal) : asAway(error);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', stop);
    }
  }
}

/**
 * Returns an `EngineAway` for a connection error, and for HTTP status 502, 503 or 504, which a starting engine or its
 * proxy sends. Other errors are returned unchanged.
 */
function asAway(error: unknown): unknown {
  if (error instanceof EngineAway || error instanceof TaskError) return error;
  const status = statusOf(error);
  const { code, message } = error as NodeJS.ErrnoException;
  const isAway = status === undefined ? code !== undefined : status >= 502 && status <= 504;
  return isAway ? new EngineAway(`${status ?? code}: ${firstLine(message)}`, { cause: error }) : error;
}

function firstLine(text: string): string {
  return (text.split('\n', 1)[0] ?? '').slice(0, 200);
}
