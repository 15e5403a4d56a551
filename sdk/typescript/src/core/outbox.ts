/**
 * Queues the messages that wait for the socket, and hands them out in order, a batch at a time. An urgent message skips
 * a long queue, so it waits behind at most one large message. It keeps its position if the queue holds an earlier
 * message about the same job.
 */

/** Messages are added to a batch until it has at least this many characters. */
export const BATCH_CHARACTERS = 262_144;

/** A message to send. */
export interface Outgoing {
  readonly text: string;
  readonly jobId?: string | undefined;
  readonly isUrgent?: boolean | undefined;
  /** When the peer last read a batch of messages that was queued ahead of this message. The outbox sets this field. */
  advancedAt?: number | undefined;
}

/** The unsent messages of one connection. */
export class Outbox {
  readonly #queue: Outgoing[] = [];
  readonly #lastOfJob = new Map<string, Outgoing>();
  #urgent: string[] = [];
  #characters = 0;

  get isEmpty(): boolean {
    return this.#queue.length === 0 && this.#urgent.length === 0;
  }

  add(message: Outgoing): void {
    const { text, jobId, isUrgent } = message;
    if (isUrgent === true && this.#characters >= BATCH_CHARACTERS && !this.#lastOfJob.has(jobId ?? '')) {
      this.#urgent.push(text);
      return;
    }
    this.#queue.push(message);
    this.#characters += text.length;
    if (jobId !== undefined) this.#lastOfJob.set(jobId, message);
  }

  /** Removes and returns the next batch. */
  take(): string[] {
    const batch = this.#urgent;
    this.#urgent = [];
    let count = 0;
    let characters = 0;
    for (const message of this.#queue) {
      const { text, jobId } = message;
      if (jobId !== undefined && this.#lastOfJob.get(jobId) === message) this.#lastOfJob.delete(jobId);
      batch.push(text);
      count += 1;
      characters += text.length;
      if (characters >= BATCH_CHARACTERS) break;
    }
    this.#queue.splice(0, count);
    this.#characters -= characters;
    return batch;
  }

  /** Records on each queued message that the peer has read all earlier batches. */
  advanced(now: number): void {
    for (const message of this.#queue) message.advancedAt = now;
  }
}
