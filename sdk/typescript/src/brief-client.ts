/** Wraps `BrokerClient` for a command that sends a few requests and exits. It never reconnects, and logs nothing. */
import type { Inspectable, JsonValue } from '@reelhost/protocol';
import { BrokerClient, type InspectQuery } from './client.js';

export { BrokerError } from './errors.js';

/** The broker to connect to, and the timeouts. */
export interface BriefClientOptions {
  readonly socketPath: string;
  /** Name of the program, for the broker's log. */
  readonly software: string;
  /** Longest wait for the connection, in milliseconds. */
  readonly connectTimeoutMs: number;
  /** Longest wait for a reply, in milliseconds. */
  readonly requestTimeoutMs: number;
}

/** A short-lived connection to a broker. */
export class BriefClient {
  private constructor(private readonly client: BrokerClient) {}

  /** @throws BrokerError `not_running`, `socket_forbidden`, `connect_timeout`, or a refusal of hello */
  static async connect(options: BriefClientOptions): Promise<BriefClient> {
    const once = { reconnect: false, runtimeId: `brief-${process.pid}`, onEvent: (): void => undefined };
    return new BriefClient(await BrokerClient.connect({ ...options, ...once }));
  }

  /** The folder that contains all session directories. Undefined if the broker is not reelhost's. */
  get sessionsDir(): string | undefined {
    return this.client.terms.sessionsDir;
  }

  /** A page of the broker's state. @throws BrokerError */
  inspect(what: Inspectable, query?: InspectQuery): ReturnType<BrokerClient['inspect']> {
    return this.client.inspect(what, query);
  }

  /** The result of a completed job. @throws BrokerError */
  async result(jobId: string): Promise<{ readonly result: JsonValue }> {
    return { result: (await this.client.result(jobId)).result };
  }

  /** Cancels a job, and waits until its executor has stopped it. @throws BrokerError */
  async cancel(jobId: string, { waitMs }: { readonly waitMs: number }): Promise<{ readonly stopped: boolean }> {
    return { stopped: (await this.client.cancel(jobId, { waitMs })).stopped !== false };
  }

  /** Closes a session and removes its directory. @throws BrokerError */
  closeSession(sessionId: string): Promise<{ readonly stopped: boolean }> {
    return this.client.closeSession(sessionId);
  }

  reloadPolicy(): Promise<void> {
    return this.client.reloadPolicy();
  }

  executorExited(name: string, reason: string): Promise<{ readonly jobs: number }> {
    return this.client.executorExited(name, reason);
  }

  close(): void {
    void this.client.close();
  }
}
