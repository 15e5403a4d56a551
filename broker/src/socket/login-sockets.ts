/**
 * The places where Tay's discovery looks for a broker whose main socket is a lasting one. That is the socket in
 * `XDG_RUNTIME_DIR` while its owner is logged in, and from the first logout also `tay.sock` beside the main socket.
 * Neither is ever taken from another broker. During a login, each executor's socket has a second path there too.
 */
import { existsSync, type FSWatcher, watch } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { Logger } from '@reelhost/daemon';
import { markSocketBorrowed, socketBeside } from '@reelhost/daemon/internal';
import type { LifeLock } from '@reelhost/daemon/life-lock';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import type { HostPolicy } from '@reelhost/protocol';
import type { MaintenanceTask } from '../guards/housekeeping.js';
import { ExecutorSockets, type Privacy } from '../policy-file.js';
import { takeLock } from '../state/locks.js';
import { prepareSocketDirectory, type SocketServer } from './server.js';

/** logind makes the folder and then mounts it, which causes no second event. */
const CHECKS_AFTER_CHANGE_MS = [0, 50, 250, 1000];

export class LoginSockets implements MaintenanceTask {
  readonly everyMs = 5000;
  readonly #runtimeDir: string;
  readonly #inLogin: ExtraSocket;
  readonly #afterLogout: ExtraSocket;
  readonly #executors: ExecutorSockets;
  #policy: HostPolicy = {};
  #hasLoggedOut = false;
  #isClosed = false;
  #watcher: FSWatcher | undefined;
  #checks = Promise.resolve();

  constructor(
    loginSocket: string,
    mainSocket: string,
    serverAt: (path: string, executorSocket?: string, privacy?: Privacy) => SocketServer,
    private readonly log: Logger,
  ) {
    this.#runtimeDir = dirname(dirname(loginSocket));
    this.#inLogin = new ExtraSocket(loginSocket, 'own', serverAt, log);
    this.#afterLogout = new ExtraSocket(socketBeside(mainSocket, loginSocket), 'borrowed', serverAt, log);
    this.#executors = new ExecutorSockets(
      (path, privacy) => serverAt(socketBeside(loginSocket, path), path, privacy),
      () => this.#inLogin.inPlace,
      log,
    );
  }

  /** @throws LockedError, Refusal if the owner is logged in, and the socket there is taken or unsafe */
  async listen(policy: HostPolicy = {}): Promise<void> {
    this.#policy = policy;
    try {
      if (this.#hasRuntimeDir()) await this.#inLogin.bind();
    } catch (error) {
      // The owner may have logged out meanwhile.
      if (this.#hasRuntimeDir()) throw error;
    }
    await this.#check();
    try {
      // A program that ssh starts connects right after the login, and cannot wait for the next round.
      this.#watcher = watch(dirname(this.#runtimeDir), { persistent: false }, (_event, name) => {
        if (name !== basename(this.#runtimeDir)) return;
        for (const ms of CHECKS_AFTER_CHANGE_MS) setTimeout(() => this.run(), ms).unref();
      }).on('error', () => undefined);
    } catch {
      // The regular rounds notice a login too.
    }
  }

  follow(policy: HostPolicy): void {
    this.#policy = policy;
    this.run();
  }

  run(): void {
    this.#checks = this.#checks.then(() => this.#check());
  }

  close(): void {
    this.#isClosed = true;
    this.#watcher?.close();
    this.#executors.close();
    this.#inLogin.close();
    this.#afterLogout.close();
  }

  /** Root can make it again, but no other user. */
  #hasRuntimeDir(): boolean {
    try {
      makePrivateFolder(this.#runtimeDir, { flush: false });
      return true;
    } catch {
      return false;
    }
  }

  async #check(): Promise<void> {
    if (this.#isClosed) return;
    if (this.#hasRuntimeDir()) await this.#inLogin.keep();
    else {
      this.#inLogin.close();
      this.#hasLoggedOut = true;
    }
    this.#executors.run();
    await this.#executors
      .follow(this.#inLogin.inPlace ? this.#policy : {})
      .catch((error: Error) => this.log.warn({ event: 'socket.not_bound', reason: error.message }));
    // It stays after the next login, because a Tay client looks its path up only once.
    if (this.#hasLoggedOut) await this.#afterLogout.keep();
    if (this.#isClosed) this.close();
  }
}

/**
 * A socket without which the broker can work. Open connections outlast its file. A borrowed path gets no lock, so a lock
 * file there means that it is another broker's, even while that one is stopped.
 */
class ExtraSocket {
  #lock: LifeLock | undefined;
  #server: SocketServer | undefined;
  #problem: string | undefined;
  #isGivenUp = false;

  constructor(
    private readonly path: string,
    private readonly claim: 'own' | 'borrowed',
    private readonly serverAt: (path: string) => SocketServer,
    private readonly log: Logger,
  ) {}

  get inPlace(): boolean {
    try {
      return this.#server?.inPlace === true && (this.#lock?.inPlace ?? !existsSync(`${this.path}.lock`));
    } catch {
      return false;
    }
  }

  async bind(): Promise<void> {
    const { path } = this;
    makePrivateFolder(dirname(path), { flush: false });
    prepareSocketDirectory({ path, automatic: false });
    if (this.claim === 'own') this.#lock = takeLock(`${path}.lock`);
    else if (existsSync(`${path}.lock`)) throw new Error(`another broker uses it; if none does, remove ${path}.lock`);
    this.#server = this.serverAt(path);
    await this.#server.listen();
    if (this.claim === 'borrowed') markSocketBorrowed(path);
  }

  /** Binds unless it is in place. Logs each problem once. */
  async keep(): Promise<void> {
    if (this.#isGivenUp) return;
    try {
      if (this.inPlace) return await this.#server?.followMode();
      this.close();
      await this.bind();
      this.#problem = undefined;
      this.log.info({ event: 'socket.bound', path: this.path });
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // A Tay server has no lock file, and needs its path again after a restart.
      this.#isGivenUp = this.claim === 'borrowed' && code === 'socket_path_in_use';
      if (message !== this.#problem) this.log.warn({ event: 'socket.not_bound', path: this.path, reason: message });
      this.#problem = message;
    }
  }

  close(): void {
    this.#server?.close();
    this.#lock?.release();
    this.#server = undefined;
    this.#lock = undefined;
  }
}
