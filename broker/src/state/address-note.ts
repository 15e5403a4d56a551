/**
 * Writes `broker.address.json`, which tells other processes where the broker listens. The content is written and
 * flushed early in the start, because a later flush would use up the time that executors have to reconnect. The file
 * gets its final name only once the broker listens. Errors are only logged, because the broker must also run with a
 * full disk.
 */
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type BrokerAddressFile, HOST_FILES } from '@reelhost/daemon/host/host-files';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { processMark } from '@reelhost/daemon/platform/processes';

export class AddressNote {
  readonly #file: string;
  /** The temporary file for the address. A fixed name is safe, because the broker's lock excludes other writers. */
  readonly #draft: string;
  #isDrafted = false;

  constructor(
    private readonly stateDir: string,
    private readonly log: Logger,
  ) {
    this.#file = join(stateDir, HOST_FILES.brokerAddress);
    this.#draft = `${this.#file}.next`;
  }

  /** Writes the broker's socket address to a temporary file, and blocks until that file is flushed. */
  draft(socket: string, loginSocket: string | undefined): void {
    const { pid } = process;
    const address: BrokerAddressFile = {
      schema: 'reelhost.broker-address/1',
      ...(loginSocket ? { socket: loginSocket, lasting: { socket, pid, mark: processMark(pid) } } : { socket }),
    };
    this.discardDraft();
    this.#attempt(() => {
      writeFileSync(this.#draft, `${JSON.stringify(address)}\n`, { mode: 0o600, flag: 'wx', flush: true });
      this.#isDrafted = true;
    });
  }

  /** Renames the file that {@link draft} has written, if any, to its final name. Flushes the folder asynchronously. */
  publish(): void {
    if (!this.#isDrafted) return;
    this.#attempt(() => renameSync(this.#draft, this.#file));
    flushFolder(this.stateDir).catch((error: unknown) => this.#warn(error));
  }

  discardDraft(): void {
    this.#attempt(() => rmSync(this.#draft, { force: true }));
  }

  #attempt(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    this.log.warn({ event: 'address.not_written', reason: (error as Error).message });
  }
}
