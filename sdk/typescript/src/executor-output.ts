/** Sends the printed output of an executor's jobs to the broker. A job's output is always sent before its report. */
import { type Execute, encode } from '@reelhost/protocol';
import { OutputQueue, type OutputStream } from './output-queue.js';

export interface OutputOutlet {
  /** Whether a broker that keeps output is connected. */
  isOpen(): boolean;
  requestId(): string;
  send(text: string): void;
}

export class ExecutorOutput {
  /** The output queues by execution id. Each exists from the first byte until its execution is forgotten. */
  readonly #jobs = new Map<string, { readonly order: Execute; readonly queue: OutputQueue }>();
  /** Maps the request id of the last message of each batch in flight to its execution id. */
  readonly #awaited = new Map<string, string>();

  constructor(private readonly outlet: OutputOutlet) {}

  write(order: Execute, stream: OutputStream, bytes: Uint8Array): void {
    const job = this.#jobs.get(order.execution_id) ?? { order, queue: new OutputQueue() };
    this.#jobs.set(order.execution_id, job);
    job.queue.add(stream, bytes);
    if (job.queue.awaited === undefined) this.flush(order.execution_id);
  }

  flush(executionId: string): void {
    const job = this.#jobs.get(executionId);
    if (job === undefined || !this.outlet.isOpen()) return;
    const { order, queue } = job;
    const ids = { reservation_id: order.reservation_id, execution_id: executionId };
    this.#awaited.delete(queue.awaited ?? '');
    for (const { stream, offset, buffer, length } of queue.take()) {
      queue.awaited = this.outlet.requestId();
      this.outlet.send(
        encode('output', queue.awaited, { ...ids, stream, offset, data: buffer.toString('base64', 0, length) }),
      );
    }
    if (queue.awaited !== undefined) this.#awaited.set(queue.awaited, executionId);
  }

  /** Handles the reply to any request. If it acknowledges a batch of output, the next batch is sent. */
  answered(requestId: string): void {
    const executionId = this.#awaited.get(requestId);
    if (executionId === undefined) return;
    this.#awaited.delete(requestId);
    this.#jobs.get(executionId)?.queue.answered();
    this.flush(executionId);
  }

  disconnected(): void {
    this.#awaited.clear();
    for (const { queue } of this.#jobs.values()) queue.rewind();
  }

  forget(executionId: string): void {
    this.#jobs.delete(executionId);
  }
}
