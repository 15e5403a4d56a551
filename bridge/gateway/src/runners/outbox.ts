/**
 * The large requests to one runner. The runner sees no renewal of its leases while one crosses the line, so a large
 * request starts only when its heartbeats have been answered, and the last of them is recent.
 */
import { type GatewayDraft, RawJson } from '@reelhost/reelbolt-protocol';
import { LARGE_MESSAGE_BYTES, SendQueue } from '@reelhost/reelbolt-protocol/internal';
import type { Context } from '../context.js';

/** The greatest age of the last heartbeat, in heartbeat intervals. An overdue one is stuck behind a large answer. */
const MAX_BEAT_AGE = { usual: 1.1, beforeLongRequest: 0.3 };
/** A request is long if it should take more than this many heartbeat intervals. */
const LONG_REQUEST = 2 / 3;
/** A request may take one lease, and its receipt may wait another behind a large answer. */
const RECEIPT_WITHIN_LEASES = 2;

/** A message before it gets its id. */
export type Draft = GatewayDraft extends infer One
  ? One extends GatewayDraft
    ? Omit<One, 'id'> & { id?: string }
    : never
  : never;

/** The request was on the line for `lostMs` in vain. Called at most once. */
export type Interrupted = (lostMs: number) => void;

export interface Request {
  readonly job: string;
  readonly opId: string | undefined;
  readonly bytes: number;
  /** It becomes text only in its turn, so waiting arguments are in memory once. */
  readonly draft: Draft;
  interrupted: Interrupted | undefined;
}

/** Undefined for the types of message that are always small. */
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

  /** Whether the runner has left a request unread for longer than a slow line explains. */
  get isStuck(): boolean {
    const { clock, limits } = this.around;
    const { crossing } = this.#queue;
    return crossing !== undefined && clock.now() > crossing.since + RECEIPT_WITHIN_LEASES * limits.leaseMs;
  }

  /** The job whose `assign` is on the line. */
  get crossingOffer(): string | undefined {
    const request = this.#queue.crossing?.message;
    return request?.draft.type === 'assign' ? request.job : undefined;
  }

  get hasWaiting(): boolean {
    return this.#queue.waiting.length > 0;
  }

  /** For how long, in all, large requests have been waiting or unread. */
  get busyMs(): number {
    const isBusy = this.hasWaiting || this.#queue.unread.length > 0;
    return this.#busyMs + (isBusy ? this.around.clock.now() - this.#countedAt : 0);
  }

  /** Call it before a request enters or leaves the queue. */
  #countTime(): void {
    this.#busyMs = this.busyMs;
    this.#countedAt = this.around.clock.now();
  }

  /** Returns false if the request need not wait, and the caller writes it. */
  defer(request: Request): boolean {
    this.#countTime();
    return this.#queue.defer(request);
  }

  /**
   * Writes what may leave. `renewedAt` is the time of the last answer to a heartbeat, and `arrivingBytes` is what has come
   * of the runner's next message.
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

  /** The runner has answered a request. That is a receipt too, unless an earlier connection may have carried it. */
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
   * The request on the line has come too late, because its connection or its offer has ended. The time after the runner's
   * last message does not count, because a receipt may be lost.
   */
  interrupt(lastSeenAt: number): void {
    const { crossing } = this.#queue;
    // A runner that held on for so long has read the renewals behind the request, and only its pong is missing.
    if (crossing === undefined || lastSeenAt <= crossing.since || this.isStuck) return;
    crossing.message.interrupted?.(Math.min(lastSeenAt - crossing.since, this.around.limits.leaseMs));
    crossing.message.interrupted = undefined;
  }
}
