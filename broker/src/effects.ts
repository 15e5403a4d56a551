/**
 * Carries out the core's effects once the journal writes of their commit batch are durable. Each connection gets all
 * messages of a commit batch in one write.
 */

import { fullDiskCode } from '@reelhost/protocol/internal';
import type { Connections } from './connections.js';
import { type Effect, putSecrets } from './core/index.js';
import type { GpuReader } from './gpus/gpu-reader.js';
import type { Journal } from './journal/journal.js';
import type { LateReplies } from './late-replies.js';
import type { Connection } from './socket/connection.js';
import type { CommandOrders } from './state/command-orders.js';
import type { OutputRead } from './state/output-pages.js';
import type { OutputStore } from './state/output-store.js';
import type { SessionDirectories } from './state/session-directories.js';

/** A connection gets no further page of output while it has this much to read, however many pages it requests. */
const OUTPUT_BACKLOG_BYTES = 2_097_152;
/** The space in a frame for a reply to `read_output`, without its parts. */
const OUTPUT_REPLY_BYTES = 2_048;

export interface EffectParts extends Connections {
  readonly journal: Pick<Journal, 'readArgs'>;
  readonly directories: SessionDirectories;
  readonly output: Pick<OutputStore, 'write' | 'read' | 'changed' | 'remove' | 'noteGpuPeak'> | undefined;
  readonly orders: CommandOrders | undefined;
  readonly gpus: Pick<GpuReader, 'read'>;
  readonly lateReplies: LateReplies;
  /** Called when much unread data has piled up for a peer. */
  readonly onCongested: () => void;
}

export class Effects {
  /** Connections that get a message in this commit batch. */
  readonly #dirty = new Set<Connection>();
  /** Connections that get an execute message in this commit batch. */
  readonly #withExecuteMessage = new Set<Connection>();

  constructor(private readonly parts: EffectParts) {}

  /** Carries out the effects of a commit batch, in order. Connections with an execute message are written to first. */
  perform(effects: readonly Effect[]): void {
    for (const effect of effects) this.#perform(effect);
    for (const connection of this.#withExecuteMessage) this.#write(connection);
    for (const connection of this.#dirty) if (!this.#withExecuteMessage.has(connection)) this.#write(connection);
    this.#withExecuteMessage.clear();
    this.#dirty.clear();
  }

  #write(connection: Connection): void {
    // Keep reading from a peer that has yet to answer a ping. Tay's client reads nothing until it has written its pong,
    // which may be queued behind its large requests.
    const hasPendingPong = (this.parts.engine.view.peers.get(connection.id)?.owedPongs ?? 0) > 0;
    if (!connection.flush(!hasPendingPong)) {
      this.parts.log.warn({ event: 'peer.cut_off', connection: connection.id, reason: 'slow_consumer' });
    } else if (connection.holdsMuch) this.parts.onCongested();
    this.giveReceipt(connection);
  }

  /**
   * Tells the core how many sent bytes the connection has accepted, so that its flow control can send more. Does
   * nothing unless the core has asked for this receipt and the send buffer has space.
   */
  giveReceipt(connection: Connection): void {
    const { id, receiptBytes: bytes } = connection;
    if (bytes === 0 || connection.isFull || !connection.isWritable) return;
    connection.receiptBytes = 0;
    this.parts.take({ kind: 'taken', from: id, bytes });
  }

  #perform(effect: Effect): void {
    switch (effect.kind) {
      case 'send':
        if (!this.parts.lateReplies.drops(effect)) this.#send(effect.to, effect.text, effect.type === 'job_settled');
        return undefined;
      case 'execute': {
        const { job, secrets, to } = effect;
        this.parts.output?.changed(job.id);
        const args = job.args ?? this.parts.journal.readArgs(job);
        const revealed = secrets === null ? args : putSecrets(args, secrets.values);
        const connection = this.#send(to, effect.head + revealed + effect.tail, true);
        if (connection !== undefined) this.#withExecuteMessage.add(connection);
        return undefined;
      }
      case 'requestReceipt': {
        const connection = this.parts.open.get(effect.to);
        if (connection !== undefined) connection.receiptBytes += effect.bytes;
        return undefined;
      }
      case 'closeConnection':
        // The socket closes after its last message. Notify the core at once, so that the peer gets no more work.
        this.parts.open.get(effect.to)?.end();
        return this.parts.take({ kind: 'closed', from: effect.to });
      case 'writeOutput':
        return this.parts.output?.write(effect);
      case 'readOutput':
        return this.#readOutput(effect);
      case 'removeSessionDirectory':
        return this.#removeDirectory(effect.sessionId);
      case 'unpinSession':
        return this.#unpin(effect.sessionId, effect.jobId);
      case 'readGpus':
        return void this.parts.gpus
          .read(effect.query)
          .then((reading) => this.parts.take({ kind: 'gpusRead', reading }));
      case 'noteGpuPeak':
        return this.parts.output?.noteGpuPeak(effect);
      case 'closeOrder':
        return this.parts.orders?.close(effect.jobId);
      case 'removeJobFiles':
        for (const jobId of [...(this.parts.orders?.endedParts(effect.jobId, effect.task) ?? []), effect.jobId]) {
          this.parts.orders?.remove(jobId, effect.task);
          this.parts.output?.remove(jobId);
        }
        return undefined;
      case 'log':
        this.parts.log[effect.level]({ event: effect.event, ...effect.fields });
        return undefined;
    }
  }

  /**
   * Queues a message, which is written at the end of the commit batch. Returns the connection, or undefined if it is
   * gone. `isPaced` marks a message that the core's flow control has already counted.
   */
  #send(to: number, text: string, isPaced: boolean): Connection | undefined {
    const connection = this.parts.open.get(to);
    if (connection?.queue(text, isPaced) === true) this.#dirty.add(connection);
    return connection;
  }

  #readOutput(read: OutputRead): void {
    const { open, output, settings } = this.parts;
    const connection = open.get(read.to);
    if (connection === undefined || output === undefined) return;
    const most = Math.min(OUTPUT_BACKLOG_BYTES, settings.extensionMaxFrameBytes) - OUTPUT_REPLY_BYTES;
    this.#send(read.to, output.read(read, most - connection.backlog), false);
  }

  #unpin(sessionId: string, jobId: string): void {
    this.parts.directories
      .unpin(sessionId)
      .then(
        () => null,
        (error: NodeJS.ErrnoException) => fullDiskCode(error) ?? error.code ?? error.name,
      )
      .then((errorCode) => this.parts.take({ kind: 'sessionUnpinned', sessionId, jobId, errorCode }));
  }

  #removeDirectory(sessionId: string): void {
    const { directories, log, take } = this.parts;
    directories
      .remove(sessionId)
      .catch((error: NodeJS.ErrnoException) => {
        log.error({ event: 'session.directory_left', sessionId, code: error.code });
      })
      .then(() => take({ kind: 'directoryRemoved', sessionId }));
  }
}
