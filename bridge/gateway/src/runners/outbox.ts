/**
 * Paces the large requests (`assign` and `op.request`) to one runner. A heartbeat's answer, which renews the runner's
 * leases, cannot overtake a request in transit. So a large request starts only when all heartbeats have been answered
 * and the last one is recent.
 */
import { type GatewayDraft, RawJson } from '@reelhost/reelbolt-protocol';
import { LARGE_MESSAGE_BYTES, SendQueue } from '@reelhost/reelbolt-protocol/internal';
import type { Context } from '../context.js';

/**
 * A large request may start only if the runner's last heartbeat is at most this many heartbeat intervals old. If it is
 * older than one interval, the next heartbeat is probably delayed by a large answer from the runner.
 */
const MAX_BEAT_AGE = { usual: 1.1, beforeLongRequest: 0.3 };
/** A request is long if it is expected to take more than this many heartbeat intervals. */
const LONG_REQUEST = 2 / 3;
/**
 * How many lease durations a request may stay unacknowledged: one for its transfer, and one for an acknowledgement that
 * waits behind a large answer.
 */
const RECEIPT_WITHIN_LEASES = 2;

/** A message before it gets its id. */
export type Draft = GatewayDraft extends infer One
  ? One extends GatewayDraft
    ? Omit<One, 'id'> & { id?: string }
    : never
  : never;

/** Receives the time spent on a request whose transfer was interrupted. Called at most once. */
export type Interrupted = (lostMs: number) => void;

export interface Request {
  readonly job: string;
  readonly opId: string | undefined;
  readonly bytes: number;
  /** The message is serialized only when it is sent, so that its arguments are not in memory twice while it waits. */
  readonly draft: Draft;
  interrupted: Interrupted | undefined;
}

/** Wraps an `assign` or `op.request` for the outbox. Returns undefined for the other types, which are always small. */
export function requestOf(draft: Draft, interrupted?: Interrupted): Request | undefined {
  if (draft.type !== 'op.request' && draft.type !== 'assign') return undefined;
  const [opId, body] =
    draft.type === 'assign' ? [undefined, draft.payload.spec] : [draft.payload.opId, draft.payload.args];
  const bytes = Buffer.byteLength(body instanceof RawJson ? body.text : JSON.stringify(body ?? {}));
  return { job: draft.jobId, opId, bytes, draft, interrupted };
}

export class Outbox {
  readonly #queue = new SendQueue<Request>();
  #busyMs = 0;
  #countedAt = 0;

  constructor(
    private readonly around: Pick<Context, 'clock' | 'limits'>,
    private readonly write: (request: Request, mark?: number) => void,
  ) {}

  /** Whether the runner has left a request unread for longer than a slow link could explain. */
  get isStuck(): boolean {
    const { clock, limits } = this.around;
    const { crossing } = this.#queue;
    return crossing !== undefined && clock.now() > crossing.since + RECEIPT_WITHIN_LEASES * limits.leaseMs;
  }

  /** The id of the job whose `assign` is in transit. */
  get crossingOffer(): string | undefined {
    const request = this.#queue.crossing?.message;
    return request?.draft.type === 'assign' ? request.job : undefined;
  }

  get hasWaiting(): boolean {
    return this.#queue.waiting.length > 0;
  }

  /** The total time during which a large request was queued here, or was sent but not yet read by the runner. */
  get busyMs(): number {
    const isBusy = this.hasWaiting || this.#queue.unread.length > 0;
    return this.#busyMs + (isBusy ? this.around.clock.now() - this.#countedAt : 0);
  }

  /** Updates the busy time. Call this before a request enters or leaves the queue. */
  #countTime(): void {
    this.#busyMs = this.busyMs;
    this.#countedAt = this.around.clock.now();
  }

  /** Queues a request that must wait. Returns false if the caller should write it now. */
  defer(request: Request): boolean {
    this.#countTime();
    return this.#queue.defer(request);
  }

  /**
   * Writes the requests that may start. `renewedAt` is when a heartbeat was last answered, and `arrivingBytes` is how
   * much of the runner's next message has arrived.
   */
  flush(renewedAt: number, arrivingBytes: number): void {
    const now = this.around.clock.now();
    const { heartbeatEveryMs } = this.around.limits;
    const mayStart = ({ bytes }: Request): boolean => {
      const isLong = this.#queue.expectedMs(bytes) > LONG_REQUEST * heartbeatEveryMs;
      return now - renewedAt <= heartbeatEveryMs * (isLong ? MAX_BEAT_AGE.beforeLongRequest : MAX_BEAT_AGE.usual);
    };
    this.#countTime();
    this.#queue.flush(now, mayStart, this.write, arrivingBytes > LARGE_MESSAGE_BYTES);
  }

  acknowledge(mark: number): boolean {
    this.#countTime();
    return this.#queue.acknowledge(mark, this.around.clock.now());
  }

  /**
   * Records the runner's answer to a request. The answer also proves that the request has arrived over this connection,
   * unless the job was resumed, in which case an earlier connection may have delivered it.
   */
  answered(jobId: string, opId: string | undefined, isResumed: boolean): void {
    const isIt = (request: Request): boolean => request.job === jobId && request.opId === opId;
    this.#countTime();
    this.#queue.withdraw(isIt);
    const unread = this.#queue.unread.find(({ message }) => isIt(message));
    if (unread !== undefined && !isResumed) this.acknowledge(unread.mark);
  }

  withdraw(jobId: string): void {
    this.#countTime();
    this.#queue.withdraw(({ job }) => job === jobId);
  }

  /**
   * Passes the time spent on the request in transit to its `interrupted` callback. Called when the connection closes,
   * or when the request is an offer that has ended. The time after the runner's last message does not count, because
   * the request may have arrived and its acknowledgement been lost.
   */
  interrupt(lastSeenAt: number): void {
    const { crossing } = this.#queue;
    // Report nothing if the outbox is stuck. A runner that has stayed connected for that long must have read the
    // request and the lease renewals sent after it, so only its pong is missing.
    if (crossing === undefined || lastSeenAt <= crossing.since || this.isStuck) return;
    crossing.message.interrupted?.(Math.min(lastSeenAt - crossing.since, this.around.limits.leaseMs));
    crossing.message.interrupted = undefined;
  }
}
