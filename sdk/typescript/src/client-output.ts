/** Reads a job's output page by page. It is at most one page ahead of the program. */
import { setTimeout as wait } from 'node:timers/promises';
import type { Envelope } from '@reelhost/protocol';
import type { ClientConnection } from './client-connection.js';
import { BrokerError } from './errors.js';

/** A part of a job's output. */
export type OutputPart =
  /** An execution begins to print. An interrupted one is repeated with the same `attempt`. */
  | { readonly kind: 'run'; readonly run: number; readonly attempt: number }
  /** `data` may end within a line or a character. */
  | { readonly kind: 'bytes'; readonly stream: 'stdout' | 'stderr'; readonly data: Buffer }
  /** Output is missing. `bytes` says how much, if that is known, and `message` says it for people. */
  | {
      readonly kind: 'gap';
      readonly reason: 'limit' | 'full' | 'dropped' | 'failed' | 'removed';
      readonly bytes?: number;
      readonly message: string;
    };

/** The options of `JobHandle.output`. */
export interface OutputOptions {
  /** Ends the iteration without an error, also while the job prints nothing. */
  readonly signal?: AbortSignal | undefined;
}

type WirePart =
  | Exclude<OutputPart, { kind: 'bytes' }>
  | { readonly kind: 'bytes'; readonly stream: 'stdout' | 'stderr'; readonly data: string };

/** The pause after a page without parts. It doubles up to the longest while the job prints nothing. */
const FIRST_PAUSE_MS = 25;
const LONGEST_PAUSE_MS = 200;
const OLD_HOST = 'the host is older than 0.17.0 and cannot send the output of jobs; upgrade it and restart it';

export async function* readOutput(
  connection: ClientConnection,
  jobId: string,
  { signal }: OutputOptions = {},
): AsyncGenerator<OutputPart> {
  let page = requestPage(connection, jobId, '', signal);
  let pauseMs = FIRST_PAUSE_MS;
  for (let reply = await page; reply !== undefined; reply = await page) {
    const parts = reply.value('parts') as unknown as readonly WirePart[];
    const cursor = reply.value('next_cursor');
    if (typeof cursor === 'string') {
      if (parts.length === 0) await wait(pauseMs);
      pauseMs = parts.length === 0 ? Math.min(2 * pauseMs, LONGEST_PAUSE_MS) : FIRST_PAUSE_MS;
      // The broker reads the next page while the program takes this one. The program may never come back for it.
      page = requestPage(connection, jobId, cursor, signal);
      page.catch(() => undefined);
    }
    for (const part of parts) {
      if (signal?.aborted) return;
      yield part.kind === 'bytes' ? { ...part, data: Buffer.from(part.data, 'base64') } : part;
    }
    if (typeof cursor !== 'string') return;
  }
}

/** Waits for a broker that is away, as an outcome does. Returns undefined once `signal` has aborted. */
async function requestPage(
  connection: ClientConnection,
  jobId: string,
  cursor: string,
  signal: AbortSignal | undefined,
): Promise<Envelope | undefined> {
  connection.requireExtension('the output of jobs');
  while (!signal?.aborted) {
    try {
      return await connection.request('read_output', { job_id: jobId, cursor }, { repeatable: true });
    } catch (error) {
      const code = error instanceof BrokerError ? error.code : undefined;
      if (code === 'unknown_message') throw new BrokerError('not_supported', OLD_HOST, { cause: error });
      if (code !== 'request_timeout') throw error;
    }
  }
  return undefined;
}
